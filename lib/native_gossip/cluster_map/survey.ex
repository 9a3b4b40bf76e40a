defmodule NativeGossip.ClusterMap.Survey do
  @moduledoc false
  # Asks all connected nodes for their answers at once. The Mix task of any version calls `take/2`
  # remotely, so the shape of its result has to stay.

  alias NativeGossip.ClusterMap.Answer
  alias NativeGossip.Output.Words
  alias NativeGossip.Topology.Directory

  # The most nodes to ask. Each node lists all its peers, so the total size of the answers is
  # quadratic: 512 nodes report 262,144 links.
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

  @spec take(topology :: atom | pid, timeout_ms :: pos_integer) :: t
  def take(name_or_pid, timeout) do
    # `find!/1` raises if a topology runs twice, which is fine for a map, so `find/1` comes first.
    # If that finds nothing, `find!/1` raises an error that lists the running topologies.
    %{topology: topology} = Directory.find(name_or_pid) || Directory.find!(name_or_pid)

    # A hidden node may end before it answers, as the `rpc` of a health check does. So those nodes
    # are listed before they are asked.
    hidden = Node.list(:hidden)
    {asked, unasked} = Enum.split([node() | Enum.sort(Node.list() ++ hidden)], @max_nodes)

    %{
      topology: Words.topology_key(topology),
      node: Atom.to_string(node()),
      timeout_ms: timeout,
      unasked: Enum.map(unasked, &Atom.to_string/1),
      replies: asked |> ask_all(topology, timeout) |> without_tools(hidden)
    }
  end

  # Each node is asked in its own task, because sending to a node blocks if the buffer of its
  # connection is full.
  defp ask_all(nodes, topology, timeout) do
    nodes
    |> Task.async_stream(&ask(&1, topology),
      max_concurrency: @max_nodes,
      timeout: timeout,
      on_timeout: :kill_task
    )
    |> Enum.zip_with(nodes, fn
      {:ok, reply}, _node -> reply
      {:exit, :timeout}, node -> failure(node, :no_answer, nil)
    end)
  end

  defp ask(node, topology) do
    answer = :erpc.call(node, Answer, :give, [topology])
    %{name: Atom.to_string(node), outcome: :answered, answer: answer, reason: nil}
  catch
    :error, {:exception, :undef, [{Answer, :give, _, _} | _]} ->
      failure(node, :stock_or_none, nil)

    :error, {:erpc, :noconnection} ->
      failure(node, :no_answer, "the connection was lost")

    :error, {:exception, %{message: message}, _stack} ->
      failure(node, :failed, message)

    _kind, reason ->
      failure(node, :failed, inspect(reason))
  end

  defp failure(node, outcome, reason) do
    %{name: Atom.to_string(node), outcome: outcome, answer: nil, reason: reason}
  end

  # A hidden node is a console or a tool, unless it runs the topology or is heard.
  defp without_tools(replies, hidden) do
    running = for %{answer: %{"runs" => true}, name: name} <- replies, do: name
    heard = for %{answer: %{"hears" => links}} <- replies, %{"name" => name} <- links, do: name
    tools = Enum.map(hidden, &Atom.to_string/1) -- (running ++ heard)
    Enum.reject(replies, &(&1.name in tools))
  end
end
