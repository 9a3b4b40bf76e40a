defmodule NativeGossip.Repair.Sockets do
  @moduledoc false
  # Looks after the sockets of this node's connections, so that nothing waits for one longer than it has to.
  #
  # | a socket whose connection | without this process | so this process |
  # |---|---|---|
  # | is up | stays silent long after an outage | adjusts its `RetryCap` |
  # | is being ended, with TLS | blocks its sender (`Otp.ignores_exit?/1`), and with it net_kernel or the peer's next dial | kills the sender |
  # | has ended | keeps sending for a quarter of an hour, and the VM can't stop | drops the unsent data |
  #
  # The last two lose messages, so they only happen to a socket that has stopped making progress.

  use GenServer

  alias NativeGossip.Otp
  alias NativeGossip.Repair.{RetryCap, TcpInfo}
  alias NativeGossip.Topology.{Distribution, Entry}

  # All times are in ms. The first pauses of TCP are short, so the cap may come this late.
  @cap_tick 2_000
  @ending_tick 250

  # After `Cut` has disconnected a node, net_kernel blocks until the sender exits. So for a while, the ticks are quick.
  @cut_tick 5
  @cut_lasts 1_000

  # When the topology stops, this is long enough to tell a dead host from a slow one.
  @last_wait 3_000

  # `open` and `ended` map the sender of each connection (`Distribution.senders/0`) to what is known about it. `socket` is nil
  # for an unknown carrier, and `ending_since` is when the connection was first seen to end.
  @enforce_keys [:capped, :capped_at]
  defstruct @enforce_keys ++ [open: %{}, ended: %{}]

  @spec start_link(Entry.t()) :: GenServer.on_start()
  def start_link(entry), do: GenServer.start_link(__MODULE__, entry)

  @doc "Says that a connection is dead and about to be cut. If it ends within a second, its socket gets no more time."
  @spec expect_cut(Entry.t(), sender :: port | pid) :: :ok
  def expect_cut(entry, sender) do
    GenServer.cast(Entry.process(entry, :sockets), {:cut, sender})
  end

  @impl true
  def init(entry) do
    # So that terminate/2 is called.
    Process.flag(:trap_exit, true)
    Process.flag(:priority, :high)
    Entry.put_process(entry, :sockets, self())
    :ok = :net_kernel.monitor_nodes(true, node_type: :all)
    {:ok, %__MODULE__{capped: RetryCap.settings(), capped_at: now()}, 0}
  end

  @impl true
  def handle_cast({:cut, sender}, state) do
    open = Map.replace_lazy(state.open, sender, &%{&1 | cut_until: now() + @cut_lasts})
    {:noreply, %{state | open: open}, 0}
  end

  @impl true
  def handle_info(_timeout_or_change, state) do
    state = state |> follow() |> free_senders() |> sweep(&stalled?/1) |> adjust_caps()
    {:noreply, state, tick(state)}
  end

  @impl true
  def terminate(_reason, state) do
    each_port(state, &RetryCap.lift/2)
    finish(follow(state), now() + @last_wait)
  end

  # The VM may be about to stop, and would wait for the sockets that still send.
  defp finish(state, deadline) do
    state = sweep(state, &dead?/1)

    if state.ended != %{} and now() < deadline do
      Process.sleep(@cut_tick)
      finish(state, deadline)
    end
  end

  defp tick(state) do
    cond do
      Enum.any?(Map.values(state.open), &cut?/1) -> @cut_tick
      state.ended != %{} or Enum.any?(Map.keys(state.open), &is_pid/1) -> @ending_tick
      state.open != %{} and state.capped != nil -> @cap_tick
      true -> :infinity
    end
  end

  # A node may have a new connection by the time that we read its :nodedown, so this compares senders and not names.
  defp follow(state) do
    senders = Map.values(Distribution.senders())
    {open, ended} = Map.split(state.open, senders)

    new =
      for sender <- senders, not is_map_key(open, sender), into: %{} do
        {sender, %{socket: Otp.socket(sender), ending_since: nil, cut_until: now()}}
      end

    ended = Map.new(ended, fn {sender, connection} -> {sender, ending(connection)} end)
    %{state | open: Map.merge(open, new), ended: Map.merge(state.ended, ended)}
  end

  defp ending(connection), do: %{connection | ending_since: connection.ending_since || now()}

  defp free_senders(state) do
    blocked =
      for {sender, connection} <- state.open,
          is_pid(sender),
          Otp.ignores_exit?(sender),
          into: %{} do
        {sender, ending(connection)}
      end

    for {sender, connection} <- blocked, dead?(connection), do: Process.exit(sender, :kill)
    %{state | open: Map.merge(state.open, blocked)}
  end

  defp sweep(state, give_up?) do
    sending = Map.filter(state.ended, fn {_sender, ended} -> Otp.open?(ended.socket) end)
    dropped = Map.filter(sending, fn {_sender, ended} -> give_up?.(ended) end)
    for {_sender, ended} <- dropped, do: Otp.abort(ended.socket)
    %{state | ended: Map.drop(sending, Map.keys(dropped))}
  end

  # While nothing waits for a socket, it has to be stalled, so a host that doesn't answer gets time to come back.
  defp stalled?(connection) do
    case info(connection) do
      # Only Linux shows a socket's progress.
      nil -> cut?(connection) or now() - connection.ending_since >= TcpInfo.patience()
      info -> cut?(connection) or TcpInfo.stalled?(info)
    end
  end

  # If something waits for it, a host that doesn't answer is enough.
  defp dead?(connection) do
    info = info(connection)
    stalled?(connection) or (info != nil and TcpInfo.unanswered?(info))
  end

  defp cut?(connection), do: now() < connection.cut_until

  defp info(%{socket: socket}) do
    with {level, option, size} <- TcpInfo.option(),
         {:ok, bytes} <- Otp.raw_option(socket, {level, option}, size) do
      TcpInfo.parse(bytes)
    else
      _unknown -> nil
    end
  end

  defp adjust_caps(state) do
    if now() - state.capped_at >= @cap_tick do
      each_port(state, &RetryCap.adjust/2)
      %{state | capped_at: now()}
    else
      state
    end
  end

  defp each_port(%{capped: nil}, _function), do: :ok

  defp each_port(state, function) do
    for {_sender, %{socket: %{port: port}}} <- state.open, do: function.(port, state.capped)
    :ok
  end

  defp now, do: System.monotonic_time(:millisecond)
end
