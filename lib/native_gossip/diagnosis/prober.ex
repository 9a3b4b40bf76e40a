defmodule NativeGossip.Diagnosis.Prober do
  @moduledoc false
  # Probes a peer whose connection fails, each time that the Rust core asks for a probe. It logs
  # the cause that the probe found when that cause changes.

  use GenServer

  alias NativeGossip.{Peer, Probe}
  alias NativeGossip.Diagnosis.{Causes, Snapshot}
  alias NativeGossip.Diagnosis.Rules.StatusRules
  alias NativeGossip.Topology.{Cookie, Entry, Reporter}
  alias NativeGossip.Topology.Events.Throttle
  alias NativeGossip.Util.Spawn

  # A probe that finds no cause is repeated after this time. By then, the next attempt may have
  # succeeded, or Erlang may have given its reason.
  @second_look_ms 5_000

  # The most nodes that `log` holds. When it is full, it starts over.
  @max_nodes 1_000

  # `log` has the state of `Throttle` for each node.
  @enforce_keys [:entry]
  defstruct @enforce_keys ++ [log: %{}]

  @spec start_link(Entry.t()) :: GenServer.on_start()
  def start_link(entry), do: GenServer.start_link(__MODULE__, entry)

  @doc """
  Probes a peer. `problem` is what the core says about its connection, or nil if nothing is wrong.
  """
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
    examine = fn -> examine(entry, name, prober) end

    # If the VM has no room for the probe, the core will ask again.
    _ = if dialled_by_erlang?(entry, name), do: Spawn.if_room(examine, [:link])
    {:noreply, state}
  end

  def handle_cast({:found, %{node: node} = result, new_problem?}, state) do
    # A new problem is logged even if it has the same cause as the last one.
    history = if new_problem?, do: Throttle.forget_state(state.log[node]), else: state.log[node]
    {log?, history} = Throttle.check(history, result.cause)
    fields = %{node: node, cause: result.cause, probe: result}
    if log?, do: Reporter.report(state.entry, {:connect_failed, fields})

    log = if map_size(state.log) < @max_nodes, do: state.log, else: %{}
    {:noreply, %{state | log: Map.put(log, node, history)}}
  end

  # A probe can only explain connections that Erlang's distribution makes. If both `connect` and
  # `list_nodes` are custom functions, they may use another transport. A peer is then only probed
  # if `Witness` has recorded a failed attempt. That record shows either that Erlang did dial the
  # node, or that `connect` crashed, which a probe also reports.
  defp dialled_by_erlang?(entry, name) do
    (Entry.builtin_connect_or_list?(entry.cluster) or Causes.get(name, :attempt) != nil) and
      not Cookie.withheld?(entry, name)
  end

  # The peer may connect or restart during the probe, so its problem is looked up before and
  # after.
  defp examine(entry, name, prober) do
    case Map.fetch(failing(entry), name) do
      {:ok, before} ->
        result = probe_with_retry(before.peer, before.problem)
        failing = failing(entry)
        later = failing[name]
        if explains?(result, before, later), do: record(result, later, failing, prober)

      :error ->
        nil
    end
  end

  defp record(result, failure, failing, prober) do
    Causes.put(failure.peer.name, failure.problem, result)

    if not StatusRules.side_effect?(result, failing) do
      new_problem? = failure.probe == nil
      GenServer.cast(prober, {:found, result, new_problem?})
    end
  end

  defp failing(entry) do
    case Snapshot.take(entry, :findings) do
      {:ok, snapshot} -> snapshot.failing
      {:error, _stopped_or_busy} -> %{}
    end
  end

  defp explains?(_result, _before, nil = _no_longer_failing), do: false

  defp explains?(result, before, later) do
    # A problem that began during the probe is a new one, even if it is of the same kind.
    same_problem? = later.problem == before.problem and later.lasted_ms >= result.facts.took_ms

    # Two results aren't worth recording: `:connected` means that nothing is wrong, and
    # `:not_alive` (this node has no name) is reported by a separate event.
    same_problem? and result.cause not in [:connected, :not_alive]
  end

  defp probe_with_retry(peer, problem) do
    case probe(peer, problem) do
      %{cause: :unknown} ->
        Process.sleep(@second_look_ms)
        probe(peer, problem)

      result ->
        result
    end
  end
end
