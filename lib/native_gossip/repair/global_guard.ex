defmodule NativeGossip.Repair.GlobalGuard do
  @moduledoc false
  # `global` can lose track of a connected node, if one of its own dials fails just as the other
  # node's succeeds, or if a third node introduces the two just after they lost each other.
  # Nothing in Erlang retries, so one lacks the other's names for good. This process gives each
  # new connection an `ExchangeWatcher` that repairs that, and warns about those that stay
  # unfinished. It also looks for a `LeakedLock`. There is one guard in each VM, and it only acts
  # while a topology wants the repair `:global`.
  #
  # A *look* reads `global`'s state once for all pairs. If an exchange has advanced since the last
  # look, `global` is at work, however slowly. Questions would only slow it further, so the pairs
  # and the stuck checks wait until it stands still.

  use GenServer

  alias NativeGossip.Repair.{ExchangeWatcher, LeakedLock, NameExchange}
  alias NativeGossip.Topology.{Deadline, Directory, Event, Reporter}
  alias NativeGossip.Util.Clock

  # Nodes of all versions send to this name.
  @name NativeGossip.Topology.GlobalGuard

  # After any connection has begun or ended, `global` may forget another node. So the guard stays
  # *alert* for this many looks. Afterwards, it only looks for as long as it has pairs.
  @looks 15
  @look_ms 2_000
  @answer_ms 1_000

  # Once a pair is overdue, stuck checks look for the node that it waits for. Two in a row must
  # agree, which takes 20 s.
  @overdue_ms 12_000
  @stuck_check_ms 6_000

  # A connected node is in `pairs` while it is watched, and then in `done`. `unfinished` has the
  # time at which its `ExchangeWatcher` first said so. `suspected` has the warnings that the last
  # stuck check suggested, and is nil if none is scheduled. `seen` is the result of the last look,
  # and `still?` says whether no exchange had advanced. `holds` is for `LeakedLock`.
  defstruct looks_left: 0,
            look_scheduled?: false,
            seen: %{},
            still?: false,
            holds: %{},
            pairs: %{},
            done: %{},
            unfinished: %{},
            suspected: nil

  @spec child_spec(term) :: Supervisor.child_spec()
  def child_spec(_), do: %{id: @name, start: {__MODULE__, :start_link, []}}

  @spec start_link() :: GenServer.on_start()
  def start_link, do: GenServer.start_link(__MODULE__, [], name: @name)

  @doc """
  Makes the guard watch the connections that this node already has, if the new topology wants
  that.
  """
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
    {:ok, wake(%__MODULE__{}, Node.list())}
  end

  @impl true
  def handle_cast(_wake, state), do: {:noreply, wake(state, Node.list())}

  @impl true
  def handle_info({:nodeup, node}, state) when node != node(), do: {:noreply, wake(state, [node])}
  def handle_info({:nodedown, node}, state), do: {:noreply, state |> drop(node) |> wake([])}

  def handle_info({:guarding, node}, state) when is_map_key(state.pairs, node) do
    ExchangeWatcher.guarded(state.pairs[node])
    {:noreply, state}
  end

  def handle_info(:look, state) do
    state = %{state | look_scheduled?: false} |> count_look() |> look()
    {:noreply, if(alert?(state) or state.pairs != %{}, do: schedule_look(state), else: state)}
  end

  # A pair of an earlier connection may have reported just before it was dropped.
  def handle_info({ExchangeWatcher, pair, peer, news}, state) do
    {:noreply, if(state.pairs[peer] == pair, do: note(state, peer, news), else: state)}
  end

  def handle_info(:stuck_check, state), do: {:noreply, stuck_check(state)}
  def handle_info(_stray, state), do: {:noreply, state}

  defp wanted?, do: Directory.repairing(:global) != []

  defp wake(state, []) when state.pairs == %{} and state.done == %{}, do: state

  defp wake(state, peers) do
    if wanted?() do
      %{state | looks_left: @looks} |> schedule_look() |> watch(peers)
    else
      state
    end
  end

  defp alert?(state), do: state.looks_left > 0

  defp count_look(%{looks_left: 0} = state), do: state
  defp count_look(state), do: %{state | looks_left: state.looks_left - 1}

  defp schedule_look(%{look_scheduled?: true} = state), do: state

  defp schedule_look(state) do
    schedule(:look, @look_ms)
    %{state | look_scheduled?: true}
  end

  defp look(state) do
    case if(wanted?(), do: Deadline.within(@answer_ms, &NameExchange.readable_sides/0)) do
      {:error, _busy} -> %{state | still?: false}
      # The repair is off: no topology wants it, or `global` can't be read.
      nil -> Enum.reduce(Map.keys(state.pairs), state, &drop(&2, &1))
      sides -> %{compare(state, sides) | seen: sides}
    end
  end

  # Only connections that both looks have seen count. Nodes may come and go all day, which is no
  # progress for the others.
  defp compare(%{seen: earlier} = state, sides) do
    lasting = Map.filter(sides, fn {peer, side} -> same_connection?(earlier[peer], side) end)

    if Enum.any?(lasting, fn {peer, side} -> side != earlier[peer] end) do
      %{state | still?: false}
    else
      look_closer(%{state | still?: true}, lasting)
    end
  end

  defp same_connection?(earlier, side), do: earlier != nil and earlier.id == side.id

  defp look_closer(state, sides) do
    # A peer that exchanges no names stays forgotten, so only an alert guard gives it another
    # pair.
    state = if alert?(state), do: watch_forgotten(state, sides), else: state
    for {peer, side} <- sides, pair = state.pairs[peer], do: ExchangeWatcher.look(pair, side)
    %{state | holds: LeakedLock.look(state.holds)}
  end

  defp watch_forgotten(state, sides) do
    forgotten = for {peer, %{state: :forgotten}} <- sides, do: peer
    watch(%{state | done: Map.drop(state.done, forgotten)}, forgotten)
  end

  defp note(state, peer, :done), do: %{drop(state, peer) | done: Map.put(state.done, peer, true)}

  defp note(state, peer, :unfinished) do
    if state.suspected == nil, do: schedule(:stuck_check, @stuck_check_ms)
    unfinished = Map.put_new(state.unfinished, peer, Clock.now())
    %{state | unfinished: unfinished, suspected: state.suspected || []}
  end

  defp watch(state, peers) do
    new = Enum.reject(peers, &(is_map_key(state.pairs, &1) or is_map_key(state.done, &1)))
    %{state | pairs: Enum.into(new, state.pairs, &{&1, start_pair(&1)})}
  end

  defp start_pair(peer) do
    # Other versions read this message, so keep its format.
    _sent = Process.send({@name, peer}, {:guarding, node()}, [:noconnect, :nosuspend])
    ExchangeWatcher.start_link(peer)
  end

  defp drop(state, peer) do
    {pair, pairs} = Map.pop(state.pairs, peer)
    if pair, do: Process.exit(pair, :kill)

    unfinished = Map.delete(state.unfinished, peer)
    for silent? <- [true, false], do: :ets.delete(__MODULE__, stuck(peer, silent?))
    if unfinished == %{}, do: :ets.delete_all_objects(__MODULE__)

    %{state | pairs: pairs, unfinished: unfinished, done: Map.delete(state.done, peer)}
  end

  defp stuck_check(state) when state.unfinished == %{}, do: %{state | suspected: nil}

  defp stuck_check(state) do
    state = if state.still?, do: warn(state), else: state
    schedule(:stuck_check, @stuck_check_ms)
    state
  end

  defp warn(state) do
    overdue = for {peer, since} <- state.unfinished, Clock.now() - since >= @overdue_ms, do: peer
    suspected = suspects(overdue)
    publish(Enum.filter(suspected, &(&1 in state.suspected)))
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

    for event <- events, wanted?(), :ets.insert_new(__MODULE__, {event}) do
      Reporter.report_global(event)
    end

    :ok
  end

  defp stuck(node, silent?), do: {:global_stuck, %{node: node, silent: silent?}}

  defp schedule(message, ms) do
    _timer = Process.send_after(self(), message, ms)
    :ok
  end
end
