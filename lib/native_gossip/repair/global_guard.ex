defmodule NativeGossip.Repair.GlobalGuard do
  @moduledoc false
  # `global` can lose track of a connected node, if one of its own dials fails just as the other node's succeeds, or if a
  # third node introduces the two just after they lost each other. Nothing in Erlang retries, so one lacks the other's names
  # for good. This process makes them exchange names again, over the connection that they have. There is one in each VM, and
  # it only acts while a topology runs.

  use GenServer

  alias NativeGossip.Otp
  alias NativeGossip.Repair.NameExchange
  alias NativeGossip.Topology.{Directory, Event}

  # Nodes of all versions send to this name.
  @name NativeGossip.Topology.GlobalGuard

  @tick_ms 2_000

  # After a connection has begun or ended, the guard looks until it has found nothing to watch this many times in a row.
  @quiet_looks 15

  # Each look asks this many of the peers that may have forgotten us. Asking all could cost N² calls.
  @sample 8

  # Each repair drops the pair's locks and is logged. If this many don't help, more won't.
  @max_repairs 3

  # A pair that hasn't exchanged its names after this many looks gets a finding.
  @stuck_looks 10

  # `pairs` has the peers whose exchange wasn't done at the last look. `same` counts the looks in a row that saw its `progress`.
  @new_pair %{looks: 0, repairs: 0, progress: nil, same: 0}

  # `guarded` has the peers that watch their own end, and `confirmed` those that were seen to be done. A packet makes a closed
  # socket drop its last messages, so a guarded peer gets no questions, except to confirm that it has this node's names.
  defstruct looks_left: 0, pairs: %{}, guarded: MapSet.new(), confirmed: MapSet.new()

  @spec start_link(term) :: GenServer.on_start()
  def start_link(_), do: GenServer.start_link(__MODULE__, [], name: @name)

  @doc "The warnings that currently apply. This doesn't wait for the guard."
  @spec warnings() :: [Event.t()]
  def warnings do
    for {node} <- :ets.tab2list(__MODULE__), node in Node.list(), do: stuck(node)
  rescue
    # The application isn't running.
    ArgumentError -> []
  end

  @impl true
  def init([]) do
    __MODULE__ = :ets.new(__MODULE__, [:named_table])
    :ok = :net_kernel.monitor_nodes(true)
    {:ok, if(Node.list() == [], do: %__MODULE__{}, else: wake(%__MODULE__{}))}
  end

  @impl true
  def handle_info({:nodeup, node}, state) do
    if Directory.all() != [], do: greet(node)
    {:noreply, wake(state)}
  end

  def handle_info({:guarding, node}, state) do
    {:noreply, %{state | guarded: MapSet.put(state.guarded, node)}}
  end

  def handle_info({:nodedown, node}, state) do
    :ets.delete(__MODULE__, node)

    {:noreply,
     wake(%{
       state
       | pairs: Map.delete(state.pairs, node),
         guarded: MapSet.delete(state.guarded, node),
         confirmed: MapSet.delete(state.confirmed, node)
     })}
  end

  def handle_info(:look, state) do
    state = look(state, Directory.all())
    looks_left = if state.pairs == %{}, do: state.looks_left - 1, else: @quiet_looks
    if looks_left > 0, do: schedule_look()
    {:noreply, %{state | looks_left: looks_left}}
  end

  def handle_info(_stray, state), do: {:noreply, state}

  # Other versions read this message, so keep its format.
  defp greet(node) do
    _sent = Process.send({@name, node}, {:guarding, node()}, [:noconnect, :nosuspend])
    :ok
  end

  defp wake(state) do
    if state.looks_left == 0, do: schedule_look()
    %{state | looks_left: @quiet_looks}
  end

  defp schedule_look do
    _timer = Process.send_after(self(), :look, @tick_ms)
    :ok
  end

  defp look(state, [] = _topologies), do: %{state | pairs: publish(%{}, nil)}

  # The events are about the whole VM, so only the first topology emits them.
  defp look(state, [%{topology: topology} | _]) do
    seen = for peer <- suspects(state), do: {peer, NameExchange.progress(peer)}
    confirmed = for {peer, :done} <- seen, into: state.confirmed, do: peer

    pairs =
      for {peer, progress} <- seen, progress not in [:done, :unconfirmed], into: %{} do
        {peer, note(Map.get(state.pairs, peer, @new_pair), progress)}
      end

    %{state | pairs: pairs |> repair_one(topology) |> publish(topology), confirmed: confirmed}
  end

  defp suspects(state) do
    %{working: working, forgotten: forgotten} = NameExchange.pending()
    trusted = trusted(state)
    unsure = Enum.filter(Node.list(), &(&1 in working or &1 not in trusted))
    watched = Enum.filter(unsure, &is_map_key(state.pairs, &1))
    Enum.uniq(forgotten ++ watched ++ Enum.take_random(unsure, @sample))
  end

  defp trusted(state) do
    case Otp.global_names(node()) do
      [] -> state.guarded
      _names -> MapSet.intersection(state.guarded, state.confirmed)
    end
  end

  defp note(pair, progress) do
    same = if progress == pair.progress, do: pair.same + 1, else: 1
    %{pair | looks: pair.looks + 1, progress: progress, same: same}
  end

  # One at a time, because an exchange also introduces other nodes to each other, which may settle their pairs.
  defp repair_one(pairs, topology) do
    case Enum.find(pairs, &due?/1) do
      nil ->
        pairs

      {peer, %{progress: {:stalled, here, there}} = pair} ->
        NameExchange.restart(peer, here, there)
        Event.emit(topology, {:global_repaired, %{node: peer}})
        %{pairs | peer => %{pair | repairs: pair.repairs + 1, same: 0}}
    end
  end

  # Both ends may notice a stall, and must not repair it at the same time. So the one with the greater name waits longer.
  defp due?({peer, %{progress: {:stalled, _here, _there}} = pair}) do
    pair.repairs < @max_repairs and pair.same >= if(node() < peer, do: 2, else: 4)
  end

  defp due?({_peer, %{progress: :working}}), do: false

  defp publish(pairs, topology) do
    for {peer} <- :ets.tab2list(__MODULE__), not is_map_key(pairs, peer) do
      :ets.delete(__MODULE__, peer)
    end

    for {peer, %{looks: @stuck_looks}} <- pairs do
      :ets.insert(__MODULE__, {peer})
      Event.emit(topology, stuck(peer))
    end

    pairs
  end

  defp stuck(node), do: {:global_stuck, %{node: node}}
end
