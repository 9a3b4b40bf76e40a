defmodule NativeGossip.Diagnosis.Prober do
  @moduledoc false
  # Probes a peer when the core says that it is time, and logs the cause when that changes.

  use GenServer

  alias NativeGossip.{Peer, Probe}
  alias NativeGossip.Diagnosis.{Causes, Rules, Snapshot}
  alias NativeGossip.Topology.{Entry, Reporter, Throttle}

  # Erlang may give its reason with the next attempt, or that attempt may succeed.
  @second_look_ms 5_000

  # Nodes whose pauses between log lines are remembered.
  @max_nodes 1_000

  # `log` has the state of `Throttle` for each node.
  @enforce_keys [:entry]
  defstruct @enforce_keys ++ [log: %{}]

  @spec start_link(Entry.t()) :: GenServer.on_start()
  def start_link(entry), do: GenServer.start_link(__MODULE__, entry)

  @doc "Probes a peer that has this problem, or none."
  @spec probe(Peer.t(), problem :: :unreachable | :unstable | nil, [Probe.option()]) ::
          Probe.Result.t()
  def probe(peer, problem, options \\ []) do
    known = [connect: attempts(problem), heard_from: peer.address, heard_on: peer.interface]
    Probe.run(String.to_atom(peer.name), known ++ options)
  end

  defp attempts(:unreachable), do: :failed
  defp attempts(:unstable), do: :disconnected
  defp attempts(nil), do: :untried

  @impl true
  def init(entry) do
    Entry.put_process(entry, :prober, self())
    {:ok, %__MODULE__{entry: entry}}
  end

  @impl true
  def handle_cast({:probe_due, %{node: name}}, %{entry: entry} = state) do
    prober = self()
    _ = if dialled_by_erlang?(entry, name), do: spawn_link(fn -> examine(entry, name, prober) end)
    {:noreply, state}
  end

  def handle_cast({:found, %{node: node} = result, new_problem?}, state) do
    history = if new_problem?, do: Throttle.forget_state(state.log[node]), else: state.log[node]
    {log?, history} = Throttle.check(history, result.cause)
    if log?, do: Reporter.report(state.entry, {:connect_failed, %{node: node, probe: result}})

    log = if map_size(state.log) < @max_nodes, do: state.log, else: %{}
    {:noreply, %{state | log: Map.put(log, node, history)}}
  end

  # A probe only explains connections that Erlang makes, which a custom `connect` may or may not ask for.
  defp dialled_by_erlang?(%Entry{cluster: cluster}, name) do
    modules =
      for {module, _function, _arguments} <- [cluster.connect, cluster.list_nodes], do: module

    Enum.any?(modules, &(&1 in [:net_kernel, :erlang, Node])) or Causes.get(name, :attempt) != nil
  end

  # The peer may connect or restart during the probe, so its problem is looked up before and after.
  defp examine(entry, name, prober) do
    with %{^name => before} <- failing(entry),
         result = probe_patiently(before.peer, before.problem),
         %{^name => later} = failing <- failing(entry),
         true <- explains?(result, before, later) do
      Causes.put(name, later.problem, result)

      if not Rules.side_effect?(result, failing) do
        GenServer.cast(prober, {:found, result, later.probe == nil})
      end
    end
  end

  defp failing(entry) do
    case Snapshot.take(entry) do
      {:ok, snapshot} -> snapshot.failing
      {:error, _stopped_or_busy} -> %{}
    end
  end

  # A node without a name has an event of its own.
  defp explains?(result, before, later) do
    same_problem? = later.problem == before.problem and later.lasted_ms >= result.facts.took_ms
    same_problem? and result.cause not in [:connected, :not_alive]
  end

  defp probe_patiently(peer, problem) do
    case probe(peer, problem) do
      %{cause: :unknown} ->
        Process.sleep(@second_look_ms)
        probe(peer, problem)

      result ->
        result
    end
  end
end
