defmodule NativeGossip.Repair.GlobalGuard do
  @moduledoc false
  # `global` can lose track of a connected node. That happens if one of its own dials fails just
  # as the other node's dial succeeds, or if a third node introduces the two just after they lost
  # their connection. Erlang never retries, so one node permanently lacks the other's names.
  #
  # This process, the *guard*, starts an `ExchangeWatcher` for each new connection, which repairs
  # that. If an exchange of names stays unfinished, the guard runs *stuck checks* to find the node
  # that holds it up, and warns about that node. It also looks for a `LeakedLock`. There is one
  # guard in each VM, and it only acts while at least one topology enables the repair `:global`.
  #
  # In each *look*, the guard reads `global`'s state once for all watchers. If any exchange has
  # advanced since the last look, `global` is still working, however slowly. Questions would only
  # slow it down further, so the watchers and the stuck checks pause until no exchange advances.

  use GenServer

  alias NativeGossip.Repair.{ExchangeWatcher, LeakedLock, NameExchange}
  alias NativeGossip.Topology.{Directory, Event, Reporter}
  alias NativeGossip.Util.{Clock, Deadline, SharedTable}

  # Guards on other nodes send to this name, whatever their version, so it must not change.
  @name NativeGossip.Topology.GlobalGuard

  # Whenever a connection begins or ends, `global` may forget a different node too. So the guard
  # then stays *alert* for this many looks. After those, it only keeps looking while a watcher is
  # running.
  @looks 15
  @look_ms 2_000
  @answer_ms 1_000

  # An exchange is overdue once it has been unfinished for `@overdue_ms`. Stuck checks then search
  # for the node that it waits for. Two checks in a row must find the same node, so a warning
  # takes about 20 s.
  @overdue_ms 12_000
  @stuck_check_ms 6_000

  # * `watchers`: the `ExchangeWatcher` of each peer that is being watched. It is nil if the VM
  #   had no room for that process, and a later look then starts it.
  # * `done`: the connected peers whose watcher has finished.
  # * `unfinished`: when each peer's watcher first reported that the exchange is unfinished.
  # * `suspected`: the warnings that the last stuck check found, which the next one has to
  #   confirm. It is nil if no stuck check is scheduled.
  # * `seen`: this node's side of each exchange at the last look.
  # * `still?`: whether the last look found that no exchange had advanced.
  # * `holds`: the state of `LeakedLock`.
  defstruct looks_left: 0,
            look_scheduled?: false,
            seen: %{},
            still?: false,
            holds: %{},
            watchers: %{},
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
  def warnings, do: for({event} <- SharedTable.to_list(__MODULE__), do: event)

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

  def handle_info({:guarding, node}, state) do
    if watcher = state.watchers[node], do: ExchangeWatcher.guarded(watcher)
    {:noreply, state}
  end

  def handle_info(:look, state) do
    state = look(%{state | look_scheduled?: false})
    {:noreply, if(alert?(state) or state.watchers != %{}, do: schedule_look(state), else: state)}
  end

  # Ignores a report from the watcher of an earlier connection, which may have sent it just before
  # it was killed.
  def handle_info({ExchangeWatcher, watcher, peer, news}, state) do
    {:noreply, if(state.watchers[peer] == watcher, do: note(state, peer, news), else: state)}
  end

  def handle_info(:stuck_check, state), do: {:noreply, stuck_check(state)}
  def handle_info(_stray, state), do: {:noreply, state}

  defp wanted?, do: Directory.repairing(:global) != []

  defp wake(state, []) when state.watchers == %{} and state.done == %{}, do: state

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
      # This look doesn't count, or a VM that is full for long would end the alert.
      {:error, _busy_or_full} ->
        %{state | still?: false}

      # The repair is off: no topology wants it, or `global` can't be read.
      nil ->
        Enum.reduce(Map.keys(state.watchers), count_look(state), &drop(&2, &1))

      sides ->
        state = state |> count_look() |> start_missing() |> compare(sides)
        %{state | seen: sides}
    end
  end

  # Checks whether any exchange has advanced since the last look. Only connections that existed at
  # both looks count. Otherwise, nodes that keep joining and leaving would look like progress, and
  # the other exchanges would never be examined.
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
    # A peer that `global` has forgotten gets a new watcher, but only while the guard is alert. A
    # peer that doesn't exchange names at all always looks forgotten, and would otherwise get new
    # watchers forever.
    state = if alert?(state), do: watch_forgotten(state, sides), else: state

    for {peer, side} <- sides,
        watcher = state.watchers[peer],
        do: ExchangeWatcher.look(watcher, side)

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
    new = Enum.reject(peers, &(is_map_key(state.watchers, &1) or is_map_key(state.done, &1)))
    %{state | watchers: Enum.into(new, state.watchers, &{&1, start_watcher(&1)})}
  end

  defp start_missing(state) do
    started = for {peer, nil} <- state.watchers, do: {peer, ExchangeWatcher.start_link(peer)}
    %{state | watchers: Enum.into(started, state.watchers)}
  end

  defp start_watcher(peer) do
    # Other versions read this message, so keep its format.
    _sent = Process.send({@name, peer}, {:guarding, node()}, [:noconnect, :nosuspend])
    ExchangeWatcher.start_link(peer)
  end

  defp drop(state, peer) do
    {watcher, watchers} = Map.pop(state.watchers, peer)
    if watcher, do: Process.exit(watcher, :kill)

    unfinished = Map.delete(state.unfinished, peer)
    for {_name, %{node: ^peer}} = event <- warnings(), do: :ets.delete(__MODULE__, event)
    if unfinished == %{}, do: :ets.delete_all_objects(__MODULE__)

    %{state | watchers: watchers, unfinished: unfinished, done: Map.delete(state.done, peer)}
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

  # A single node that doesn't answer holds up all exchanges. If there is such a node, the warning
  # names it instead of the overdue peers.
  defp suspects([peer | _] = overdue) do
    case NameExchange.silent(peer) do
      {:ok, [_ | _] = silent} -> Enum.map(silent, &{:global_stuck, %{node: &1, silent: true}})
      _none_or_no_room -> Enum.map(overdue, &{:global_stuck, %{node: &1, silent: false}})
    end
  end

  defp publish(events) do
    for event <- warnings() -- events, do: :ets.delete(__MODULE__, event)

    for event <- events, wanted?(), :ets.insert_new(__MODULE__, {event}) do
      Reporter.report_global(event)
    end

    :ok
  end

  defp schedule(message, ms) do
    _timer = Process.send_after(self(), message, ms)
    :ok
  end
end
