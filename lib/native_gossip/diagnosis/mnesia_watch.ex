defmodule NativeGossip.Diagnosis.MnesiaWatch do
  @moduledoc false
  # Warns about connected nodes that are in the schema of this node's Mnesia, but don't run with
  # it. Mnesia only dials when it starts, and doesn't say if that fails.
  #
  # This only reads what the local Mnesia knows. `:mnesia.system_info(:running_db_nodes)` would
  # call all other nodes.

  use GenServer

  alias NativeGossip.Otp
  alias NativeGossip.Topology.{Entry, Event, Reporter}

  @look_ms 5_000

  # In a deploy, a node connects first and starts Mnesia later: after `Await`, and perhaps after
  # migrations.
  @grace_ms 40_000

  @typedoc "For each node that is apart, the number of looks in a row that found it so."
  @type looks :: %{node => pos_integer}

  @spec start_link(Entry.t()) :: GenServer.on_start()
  def start_link(entry), do: GenServer.start_link(__MODULE__, entry)

  @doc "The warnings that currently apply."
  @spec warnings(Entry.t()) :: [Event.t()]
  def warnings(entry) do
    for node <- Entry.note(entry, :mnesia_apart), node in apart(), do: event(node)
  end

  @doc "Counts one more look. Also returns the nodes that have been apart for too long."
  @spec count(looks, apart :: [node]) :: {looks, overdue :: [node]}
  def count(looks, apart) do
    looks = Map.new(apart, &{&1, Map.get(looks, &1, 0) + 1})
    {looks, Enum.filter(apart, &(looks[&1] * @look_ms > @grace_ms))}
  end

  @impl true
  def init(entry) do
    Process.send_after(self(), :look, @look_ms)
    {:ok, %{entry: entry, looks: %{}}}
  end

  @impl true
  def handle_info(:look, %{entry: entry} = state) do
    {looks, overdue} = count(state.looks, apart())
    new = overdue -- Entry.note(entry, :mnesia_apart)
    Entry.put_note(entry, :mnesia_apart, overdue)
    Enum.each(new, &Reporter.report(entry, event(&1)))
    Process.send_after(self(), :look, @look_ms)
    {:noreply, %{state | looks: looks}}
  end

  def handle_info(_stray, state), do: {:noreply, state}

  defp apart do
    if Process.whereis(:mnesia_sup) do
      # Mnesia exits if it is just starting or stopping.
      Otp.or_else([], fn ->
        absent = (schema(:disc_copies) ++ schema(:ram_copies)) -- schema(:where_to_write)
        Enum.filter(absent, &(&1 in Node.list(:connected)))
      end)
    else
      []
    end
  end

  # With `apply`, this compiles without Mnesia.
  defp schema(key), do: apply(:mnesia, :table_info, [:schema, key])

  defp event(node), do: {:mnesia_apart, %{node: node}}
end
