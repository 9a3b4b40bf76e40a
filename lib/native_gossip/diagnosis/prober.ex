defmodule NativeGossip.Diagnosis.Prober do
  @moduledoc false
  # Probes nodes that don't stay connected, keeps the results, and logs a cause when it changes. The core says when a
  # probe is due, at most ten times a minute. The pid is nil if the topology doesn't probe.

  use GenServer

  alias NativeGossip.{Events, Probe}
  alias NativeGossip.Diagnosis.Witness
  alias NativeGossip.Output.Log
  alias NativeGossip.Topology.Directory

  # The core retries every 30 s, so trouble that hasn't recurred for this long is over.
  @over_ms 90_000

  # Nodes without trouble for this long are forgotten, and so are the pauses between their log lines.
  @remembered_ms 86_400_000

  @doc "Starts the process. Tests replace `:probe` and the clock, `:now`."
  @spec start_link(Directory.entry(), keyword) :: GenServer.on_start()
  def start_link(entry, options \\ []) do
    defaults = %{
      entry: entry,
      peers: %{},
      probe: &Probe.run/2,
      now: &System.monotonic_time/1
    }

    GenServer.start_link(__MODULE__, Enum.into(options, defaults))
  end

  @doc "Reports the outcome of an attempt, or `{:down, reason}` with the reason in `:nodedown`."
  @spec report(pid | nil, node, :connected | :unreachable | :down | {:down, term}) :: :ok
  def report(nil, _node, _outcome), do: :ok
  def report(prober, node, outcome), do: GenServer.cast(prober, {outcome, node})

  @spec probe(pid | nil, node, heard_from :: :inet.ip_address() | nil) :: :ok
  def probe(nil, _node, _heard_from), do: :ok
  def probe(prober, node, heard_from), do: GenServer.cast(prober, {:probe, node, heard_from})

  @doc "The last results for the nodes that are still in trouble, by name."
  @spec results(pid | nil) :: %{String.t() => Probe.Result.t()}
  def results(nil), do: %{}

  def results(prober) do
    GenServer.call(prober, :results, 1_000)
  catch
    :exit, _ -> %{}
  end

  @impl true
  def init(state) do
    Directory.put(state.entry, :prober, self())
    {:ok, state}
  end

  @impl true
  def handle_cast({:unreachable, node}, state), do: {:noreply, trouble(state, node, :failed)}

  # Of two nodes that `global` keeps apart, one only sees a closed connection.
  def handle_cast({{:down, reason}, node}, state) do
    if reason == :disconnect or match?({:kept_apart, _}, Witness.last(node)),
      do: {:noreply, trouble(state, node, :disconnected)},
      else: {:noreply, state}
  end

  # A node that keeps being disconnected is connected in between, so that trouble isn't over yet.
  def handle_cast({:connected, node}, state) do
    case state.peers[node] do
      %{trouble: :failed} = peer -> {:noreply, put_in(state.peers[node], resolved(peer))}
      _other -> {:noreply, state}
    end
  end

  def handle_cast({:probe_due, fields}, state),
    do: handle_cast({:probe, String.to_atom(fields.node), fields.heard_from}, state)

  def handle_cast({:probe, node, heard_from}, %{probe: probe} = state) do
    prober = self()

    _ =
      with %{trouble: trouble} when trouble != nil <- state.peers[node] do
        options = [connect: trouble, heard_from: heard_from]
        spawn_link(fn -> GenServer.cast(prober, probe.(node, options)) end)
      end

    {:noreply, state}
  end

  # A node without a name has an event of its own.
  def handle_cast(%Probe.Result{node: node, cause: cause} = result, state)
      when cause not in [:connected, :not_alive] do
    case state.peers[node] do
      %{trouble: trouble} = peer when trouble != nil ->
        peer = %{peer | result: result, log: log(peer, result, state)}
        {:noreply, put_in(state.peers[node], peer)}

      _connected_meanwhile ->
        {:noreply, state}
    end
  end

  def handle_cast(_other, state), do: {:noreply, state}

  @impl true
  def handle_call(:results, _from, state) do
    results =
      for {node, peer} <- state.peers,
          peer.result != nil and now(state) - peer.at < @over_ms,
          do: {Atom.to_string(node), peer.result}

    {:reply, Map.new(results), state}
  end

  def handle_call(_other, _from, state), do: {:reply, {:error, :unknown_call}, state}

  defp trouble(state, node, trouble) do
    now = now(state)
    peers = Map.filter(state.peers, fn {_, peer} -> now - peer.at < @remembered_ms end)
    peer = Map.get(peers, node, %{trouble: nil, at: now, result: nil, log: nil})
    peer = if now - peer.at < @over_ms, do: peer, else: resolved(peer)
    %{state | peers: Map.put(peers, node, %{peer | trouble: trouble, at: now})}
  end

  defp resolved(peer),
    do: %{peer | trouble: nil, result: nil, log: peer.log && %{peer.log | state: nil}}

  # The node may have started after the last attempt, so a second probe has to confirm that no cause is found.
  defp log(%{result: nil} = peer, %{cause: :unknown}, _state), do: peer.log

  defp log(peer, result, state) do
    {log?, history} = Log.throttle(peer.log, result.cause, now(state))

    if log?,
      do:
        Events.emit(state.entry.topology, {:connect_failed, %{node: result.node, probe: result}})

    history
  end

  defp now(state), do: state.now.(:millisecond)
end
