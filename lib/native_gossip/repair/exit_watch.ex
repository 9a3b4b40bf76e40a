defmodule NativeGossip.Repair.ExitWatch do
  @moduledoc false
  # A VM only exits once its ports have passed all their data to the OS, and by then no process is
  # left to abort them. So this module gives such a socket a timeout, which the OS enforces.
  #
  # A socket whose port is empty is left alone. It doesn't delay the exit, and the OS goes on
  # delivering its data afterwards.

  alias NativeGossip.Otp
  alias NativeGossip.Repair.{RetryCap, TcpInfo}

  # All times are in ms. Linux closes a socket with this `TCP_USER_TIMEOUT` once its peer has taken
  # no data for that long. Docker kills a VM after 10 s.
  @timeout 8_000

  # The ports get 250 ms to drain.
  @poll 10
  @drain_polls 25

  @doc "Keeps these sockets from holding up a VM that is about to exit."
  @spec start([Otp.socket()]) :: :ok
  def start(sockets) do
    drain(sockets, @drain_polls)
    empty = limit_full(sockets, &limit/1)

    # When an application stops, it kills the processes that have its group leader.
    outlive_kernel = fn ->
      Process.group_leader(self(), Process.whereis(:init))
      watch(empty, &limit/1)
    end

    _watcher = Process.spawn(outlive_kernel, priority: :high)
    :ok
  end

  @doc """
  With the flag `-shutdown_time`, Erlang may kill the caller before it calls `start/1`. So this
  watches the sockets meanwhile, with a timeout that is too long to cut an application off.
  """
  @spec cover_shutdown_time([Otp.socket()]) :: :ok
  def cover_shutdown_time(sockets) do
    with {:ok, [[text] | _]} <- :init.get_argument(:shutdown_time),
         {ms, []} <- :string.to_integer(text) do
      limit = &(TcpInfo.read(&1) && set_timeout(&1, max(ms, @timeout)))
      _watcher = Process.spawn(fn -> watch(sockets, limit) end, [:link, priority: :high])
      :ok
    else
      _no_limit -> :ok
    end
  end

  @doc "Limits the time for which a socket can hold up the VM's exit with the data in its port."
  @spec limit(Otp.socket()) :: :ok
  def limit(socket) do
    info = Otp.holds_data?(socket) && TcpInfo.read(socket)

    # Linux only checks the timeout when it next tries to send. After a long stall, that may be a
    # minute away, so such a socket is aborted instead.
    cond do
      !info -> :ok
      TcpInfo.stalled?(info) -> Otp.abort(socket)
      true -> set_timeout(socket, @timeout)
    end
  end

  defp set_timeout(socket, ms), do: Otp.put_raw_option(socket, RetryCap.user_timeout(), ms)

  defp drain(sockets, polls) do
    full = sockets |> Enum.filter(&Otp.holds_data?/1) |> Otp.only_open()

    if full != [] and polls > 0 do
      Process.sleep(@poll)
      drain(full, polls - 1)
    end

    :ok
  end

  defp limit_full(sockets, limit) do
    {full, empty} = Enum.split_with(sockets, &Otp.holds_data?/1)
    Enum.each(full, limit)
    empty
  end

  # A port can fill for as long as its connection is up. The VM may exit just after that has
  # ended, so a :nodedown cuts the pause short.
  defp watch(sockets, limit) do
    _ = :net_kernel.monitor_nodes(true, node_type: :all)
    poll(sockets, limit)
  end

  defp poll([], _limit), do: :ok

  defp poll(sockets, limit) do
    receive do
      _change -> :ok
    after
      @poll -> :ok
    end

    sockets |> limit_full(limit) |> poll(limit)
  end
end
