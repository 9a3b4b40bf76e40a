defmodule NativeGossip.ClusterMap.Survey do
  @moduledoc false
  # Asks all connected nodes for their answers at once. The Mix task of any version calls `take/2` remotely, so the shape
  # of its result has to stay.

  alias NativeGossip.ClusterMap.Answer
  alias NativeGossip.Output.Words
  alias NativeGossip.Topology.Directory

  # That many nodes have 262,144 links.
  @max_nodes 512

  @type reply :: %{
          name: String.t(),
          outcome: :answered | :stock_or_none | :no_answer | :failed,
          answer: term,
          reason: String.t() | nil
        }

  @type t :: %{
          topology: String.t(),
          node: String.t(),
          timeout_ms: pos_integer,
          unasked: [String.t()],
          replies: [reply]
        }

  @spec take(topology :: atom, timeout_ms :: pos_integer) :: t
  def take(topology, timeout) do
    # Raises if it isn't running, but accepts one that runs twice.
    _ = Enum.any?(Directory.all(), &(&1.topology == topology)) || Directory.find!(topology)
    {asked, unasked} = Enum.split([node() | Enum.sort(Node.list(:connected))], @max_nodes)

    # A task each, because sending to a node with a full buffer blocks.
    options = [max_concurrency: @max_nodes, timeout: timeout, on_timeout: :kill_task]
    results = Task.async_stream(asked, &ask(&1, topology), options)

    %{
      topology: Words.topology(topology),
      node: Atom.to_string(node()),
      timeout_ms: timeout,
      unasked: Enum.map(unasked, &Atom.to_string/1),
      replies: asked |> Enum.zip_with(results, &reply/2) |> without_tools()
    }
  end

  defp ask(node, topology) do
    [outcome: :answered, answer: :erpc.call(node, Answer, :give, [topology])]
  catch
    :error, {:exception, :undef, [{Answer, :give, _, _} | _]} -> [outcome: :stock_or_none]
    :error, {:erpc, :noconnection} -> [outcome: :no_answer, reason: "the connection was lost"]
    :error, {:exception, %{message: message}, _stack} -> [outcome: :failed, reason: message]
    _kind, reason -> [outcome: :failed, reason: inspect(reason)]
  end

  defp reply(node, {:exit, :timeout}), do: reply(node, {:ok, outcome: :no_answer})

  defp reply(node, {:ok, fields}),
    do: Enum.into(fields, %{name: "#{node}", answer: nil, reason: nil})

  # A hidden node is a console or a tool, unless it runs the topology or is heard.
  defp without_tools(replies) do
    running = for %{answer: %{"runs" => true}, name: name} <- replies, do: name
    heard = for %{answer: %{"hears" => links}} <- replies, %{"name" => name} <- links, do: name
    tools = Enum.map(Node.list(:hidden), &Atom.to_string/1) -- (running ++ heard)
    Enum.reject(replies, &(&1.name in tools))
  end
end
