defmodule NativeGossip.Repair.ExitWatch do
  @moduledoc false
  # A VM only exits once its ports have passed all their data to the OS, and by then no process is
  # left to abort them. So this module gives such a socket a timeout, which the OS enforces.
  #
  # A socket whose port is empty is left alone. It doesn't delay the exit, and the OS goes on
  # delivering its data afterwards.

  alias NativeGossip.Otp
  alias NativeGossip.Repair.{RetryCap, TcpInfo}

  # All times are in ms. Linux closes a socket with this `TCP_USER_TIMEOUT` once its peer has
  # taken no data for that long. Docker kills a VM after 10 s.
  @timeout 8_000

  # The ports get 250 ms to drain.
  @poll 10
  @drain_polls 25

  @doc "Keeps these sockets from holding up a VM that is about to exit."
  @spec start([Otp.socket()]) :: :ok
  def start(sockets) do
    drain(sockets, @drain_polls)
    seen = look(unlimited(sockets), &limit/1)

    # When an application stops, it kills the processes that have its group leader.
    outlive_kernel = fn ->
      Process.group_leader(self(), Process.whereis(:init))
      watch(seen, &limit/1)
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
      watch = fn -> watch(unlimited(sockets), &set_timeout(&1, max(ms, @timeout))) end
      _watcher = Process.spawn(watch, [:link, priority: :high])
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

  defp set_timeout(socket, ms) do
    if TcpInfo.read(socket),
      do: Otp.put_raw_option(socket, RetryCap.user_timeout(), ms),
      else: :ok
  end

  defp drain(sockets, polls) do
    full = sockets |> Enum.filter(&Otp.holds_data?/1) |> Otp.only_open()

    if full != [] and polls > 0 do
      Process.sleep(@poll)
      drain(full, polls - 1)
    end

    :ok
  end

  defp unlimited(sockets), do: Map.new(sockets, &{&1, false})

  # `seen` says for each socket whether its port held data at the last look.
  defp look(seen, limit) do
    Map.new(seen, fn {socket, held?} ->
      holds? = Otp.holds_data?(socket)
      if holds? and not held?, do: limit.(socket)
      if held? and not holds?, do: set_timeout(socket, 0)
      {socket, holds?}
    end)
  end

  # A port can fill for as long as its connection is up. The VM may exit just after that has
  # ended, so a :nodedown cuts the pause short.
  defp watch(seen, limit) do
    _ = :net_kernel.monitor_nodes(true, node_type: :all)
    poll(seen, limit)
  end

  defp poll(seen, limit) do
    receive do
      _change -> :ok
    after
      @poll -> :ok
    end

    seen |> look(limit) |> poll(limit)
  end
end
