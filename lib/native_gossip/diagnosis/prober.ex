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

  @spec start_link(Entry.t()) :: GenServer.on_start()
  def start_link(entry), do: GenServer.start_link(__MODULE__, entry)

  @impl true
  def init(%Entry{cluster: cluster} = entry) do
    Entry.put_process(entry, :prober, self())
    modules = for {module, _, _} <- [cluster.connect, cluster.list_nodes], do: module
    erlang? = Enum.any?(modules, &(&1 in [:net_kernel, :erlang, Node]))
    {:ok, %{entry: entry, erlang?: erlang?, log: %{}}}
  end

  # A probe only explains connections that Erlang makes, which a custom `connect` may or may not ask for.
  @impl true
  def handle_cast({:probe_due, %{node: name}}, state) do
    prober = self()
    erlang? = state.erlang? or Causes.get(name, :attempt) != nil
    _ = if erlang?, do: spawn_link(fn -> examine(state.entry, name, prober) end)
    {:noreply, state}
  end

  def handle_cast({:found, %{node: node} = result, new_problem?}, %{log: log} = state) do
    history = if new_problem? && log[node], do: %{log[node] | state: nil}, else: log[node]
    {log?, history} = Throttle.check(history, result.cause)
    if log?, do: Reporter.report(state.entry, {:connect_failed, %{node: node, probe: result}})
    log = if map_size(log) < @max_nodes, do: log, else: %{}
    {:noreply, %{state | log: Map.put(log, node, history)}}
  end

  @doc "Probes a peer that has this problem, or none."
  @spec probe(Peer.t(), problem :: atom, [Probe.option()]) :: Probe.Result.t()
  def probe(peer, problem, options \\ []) do
    connect = Map.get(%{unreachable: :failed, unstable: :disconnected}, problem, :untried)
    heard = [heard_from: peer.address, heard_on: peer.interface]
    Probe.run(String.to_atom(peer.name), [connect: connect] ++ heard ++ options)
  end

  # The peer may connect or restart during the probe. A node without a name has an event of its own.
  defp examine(entry, name, prober) do
    with {:ok, %{failing: %{^name => %{problem: problem, peer: peer}}}} <- Snapshot.take(entry),
         result when result.cause not in [:connected, :not_alive] <- look(peer, problem),
         {:ok, %{failing: %{^name => %{problem: ^problem} = still} = failing}} <-
           Snapshot.take(entry),
         true <- still.lasted_ms >= result.facts.took_ms do
      Causes.put(name, problem, result)

      if not Rules.effect?(result, failing),
        do: GenServer.cast(prober, {:found, result, still.probe == nil})
    end
  end

  defp look(peer, problem) do
    with %{cause: :unknown} <- probe(peer, problem) do
      Process.sleep(@second_look_ms)
      probe(peer, problem)
    end
  end
end
