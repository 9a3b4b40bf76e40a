defmodule NativeGossip.Repair.GlobalGuard do
  @moduledoc false
  # `global` can lose track of a connected node, if one of its own dials fails just as the other node's succeeds, or if a
  # third node introduces the two just after they lost each other. Nothing in Erlang retries, so one lacks the other's names
  # for good. This process gives each new connection a `Pair` that repairs that, and warns about those that stay unfinished.
  # There is one in each VM, and it only acts while a topology wants the repair `:global`.

  use GenServer

  alias NativeGossip.Repair.{NameExchange, Pair}
  alias NativeGossip.Topology.{Directory, Event}

  # Nodes of all versions send to this name.
  @name NativeGossip.Topology.GlobalGuard

  # After any connection has begun or ended, `global` may forget another node. So the guard reads its state this often.
  @looks 15
  @look_ms 2_000

  # Once a pair is overdue, roll calls look for the node that it waits for. Two in a row must agree, which takes 20 s.
  @overdue_ms 12_000
  @roll_call_ms 6_000

  # A connected node is in `pairs` while it is watched, and then in `done`. `unfinished` has the time at which its `Pair`
  # first said so. `suspected` has the warnings that the last roll call suggested, and is nil if none is scheduled.
  defstruct looks_left: 0, pairs: %{}, done: MapSet.new(), unfinished: %{}, suspected: nil

  @spec child_spec(term) :: Supervisor.child_spec()
  def child_spec(_), do: %{id: @name, start: {__MODULE__, :start_link, []}}

  @spec start_link() :: GenServer.on_start()
  def start_link, do: GenServer.start_link(__MODULE__, [], name: @name)

  @doc "Makes the guard watch the connections that this node already has, if the new topology wants that."
  @spec topology_started() :: :ok
  def topology_started, do: GenServer.cast(@name, :wake)

  @spec running?() :: boolean
  def running?, do: Process.whereis(@name) != nil

  @doc "The warnings that currently apply. This doesn't wait for the guard."
  @spec warnings() :: [Event.t()]
  def warnings do
    for {event} <- :ets.tab2list(__MODULE__), do: event
  rescue
    # The application isn't running.
    ArgumentError -> []
  end

  @impl true
  def init([]) do
    Process.flag(:trap_exit, true)
    __MODULE__ = :ets.new(__MODULE__, [:named_table])
    :ok = :net_kernel.monitor_nodes(true)
    {:ok, wake(%__MODULE__{})}
  end

  @impl true
  def handle_cast(_wake, state), do: {:noreply, wake(state)}

  @impl true
  def handle_info({:nodeup, _node}, state), do: {:noreply, wake(state)}
  def handle_info({:nodedown, node}, state), do: {:noreply, state |> drop(node) |> wake()}

  def handle_info({:guarding, node}, state) when is_map_key(state.pairs, node) do
    Pair.guarded(state.pairs[node])
    {:noreply, state}
  end

  def handle_info(:look, state) do
    if state.looks_left > 1, do: schedule(:look, @look_ms)
    forgotten = if topology(), do: NameExchange.forgotten(), else: []
    done = MapSet.difference(state.done, MapSet.new(forgotten))
    {:noreply, watch(%{state | done: done, looks_left: state.looks_left - 1})}
  end

  def handle_info({:unfinished, pair}, state) do
    if state.suspected == nil, do: schedule(:roll_call, @roll_call_ms)
    since = for {peer, ^pair} <- state.pairs, into: %{}, do: {peer, now()}
    unfinished = Map.merge(since, state.unfinished)
    {:noreply, watch(%{state | unfinished: unfinished, suspected: state.suspected || []})}
  end

  def handle_info({:EXIT, pair, _reason}, state) do
    case Enum.find(state.pairs, &match?({_peer, ^pair}, &1)) do
      {peer, _pair} -> {:noreply, %{drop(state, peer) | done: MapSet.put(state.done, peer)}}
      nil -> {:noreply, state}
    end
  end

  def handle_info(:roll_call, state), do: {:noreply, state |> watch() |> roll_call()}
  def handle_info(_stray, state), do: {:noreply, state}

  defp wake(state) do
    if Node.list() != [] and topology() != nil do
      if state.looks_left == 0, do: schedule(:look, @look_ms)
      watch(%{state | looks_left: @looks})
    else
      watch(state)
    end
  end

  # The events are about the whole VM, so only the first topology emits them.
  defp topology, do: List.first(Directory.repairing(:global))

  defp watch(state) do
    case topology() do
      nil ->
        Enum.reduce(Map.keys(state.pairs), state, &drop(&2, &1))

      entry ->
        new = Enum.reject(Node.list(), &(is_map_key(state.pairs, &1) or &1 in state.done))
        %{state | pairs: Enum.into(new, state.pairs, &{&1, start_pair(&1, entry)})}
    end
  end

  defp start_pair(peer, entry) do
    # Other versions read this message, so keep its format.
    _sent = Process.send({@name, peer}, {:guarding, node()}, [:noconnect, :nosuspend])
    Pair.start_link(peer, entry.topology)
  end

  defp drop(state, peer) do
    {pair, pairs} = Map.pop(state.pairs, peer)
    if pair, do: Process.exit(pair, :kill)

    unfinished = Map.delete(state.unfinished, peer)
    for silent? <- [true, false], do: :ets.delete(__MODULE__, stuck(peer, silent?))
    if unfinished == %{}, do: :ets.delete_all_objects(__MODULE__)

    %{state | pairs: pairs, unfinished: unfinished, done: MapSet.delete(state.done, peer)}
  end

  defp roll_call(state) when state.unfinished == %{}, do: %{state | suspected: nil}

  defp roll_call(state) do
    overdue = for {peer, since} <- state.unfinished, now() - since >= @overdue_ms, do: peer
    suspected = suspects(overdue)
    publish(Enum.filter(suspected, &(&1 in state.suspected)))
    schedule(:roll_call, @roll_call_ms)
    %{state | suspected: suspected}
  end

  defp suspects([]), do: []

  # One silent node holds up all exchanges, so the pairs aren't to blame then.
  defp suspects([peer | _] = overdue) do
    case NameExchange.silent(peer) do
      [] -> Enum.map(overdue, &stuck(&1, false))
      silent -> Enum.map(silent, &stuck(&1, true))
    end
  end

  defp publish(events) do
    for event <- warnings() -- events, do: :ets.delete(__MODULE__, event)

    for event <- events, entry = topology(), :ets.insert_new(__MODULE__, {event}) do
      Event.emit(entry.topology, event)
    end

    :ok
  end

  defp stuck(node, silent?), do: {:global_stuck, %{node: node, silent: silent?}}

  defp schedule(message, ms) do
    _timer = Process.send_after(self(), message, ms)
    :ok
  end

  defp now, do: System.monotonic_time(:millisecond)
end
