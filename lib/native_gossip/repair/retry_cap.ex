defmodule NativeGossip.Repair.RetryCap do
  @moduledoc false
  # TCP doubles its pause with each retransmission. So when an outage ends, a connection can stay
  # silent for as long as the outage lasted. Since Linux 6.15, a socket's pause can be capped, and
  # this module sets that *cap*.
  #
  # A socket only has the cap while it retransmits, because the cap does harm while a socket sends
  # *probes*, as it does without a route or with a frozen peer. Linux gives up on such a socket
  # sooner if it is capped: after 15 s, or after one second if it is closed and still has data to
  # send.
  #
  # Once its Erlang port has closed, a socket's options can't be changed through that port. So
  # each cap has a process that holds a duplicate of the socket. As soon as the connection ends,
  # that process removes the cap and releases the duplicate.
  #
  # A socket is left alone if the user has set `keepalive`, `TCP_USER_TIMEOUT` or
  # `TCP_RTO_MAX_MS`, has lowered `net.ipv4.tcp_retries2` or `net.ipv4.tcp_rto_max_ms`, or if its
  # round trips can take half a second.

  alias NativeGossip.Otp
  alias NativeGossip.Repair.TcpInfo
  alias NativeGossip.Util.Spawn

  @tcp 6
  @user_timeout 18
  @rto_max 44

  # In ms. The cap is the lowest that Linux takes.
  @cap 1_000
  @linux_cap 120_000

  @linux_retries 15

  @typedoc "A socket's `TCP_USER_TIMEOUT` and `TCP_RTO_MAX_MS`, in ms."
  @type settings :: {timeout :: non_neg_integer, cap :: pos_integer}

  @untouched {0, @linux_cap}

  @doc "The level and the number of the socket option `TCP_USER_TIMEOUT`."
  @spec user_timeout() :: {6, 18}
  def user_timeout, do: {@tcp, @user_timeout}

  @doc "The settings of a capped socket, or why this system gets no cap."
  @spec settings() :: {:ok, settings} | {:error, :old_kernel | :tcp_tuned}
  def settings do
    retries = retries()

    # A sandbox may hide /proc/sys, so this asks a new socket.
    case TcpInfo.of_new_socket({@tcp, @rto_max, 4}) do
      <<@linux_cap::32-native>> when retries >= @linux_retries ->
        # Linux derives the time after which it gives up on a socket from the cap, so a capped
        # socket needs an explicit timeout. This one is longer than the timeout of an uncapped
        # socket: there, the first ten pauses add up to less than two of `@linux_cap`, and each
        # later pause lasts `@linux_cap`.
        {:ok, {(retries - 6) * @linux_cap, @cap}}

      <<_cap::32>> ->
        {:error, :tcp_tuned}

      _unknown_option ->
        {:error, :old_kernel}
    end
  end

  defp retries do
    case :file.read_file("/proc/sys/net/ipv4/tcp_retries2") do
      {:ok, text} -> text |> String.trim() |> String.to_integer()
      {:error, _hidden} -> @linux_retries
    end
  end

  @doc """
  Caps a socket if it needs the cap now, and otherwise lifts our cap. Settings that the user has
  made are never changed.

  `cap` is the process that holds the socket's cap, or nil if there is none. The return value is
  the `cap` for the next call. That process ends at the latest when the caller does.
  """
  @spec adjust(cap :: pid | nil, sender :: port | pid, Otp.socket(), capped :: settings) ::
          pid | nil
  def adjust(cap, sender, socket, capped) do
    case suits?(info(socket.port)) and read(socket.port) do
      ^capped ->
        cap

      @untouched ->
        :ok = lift(cap)
        caller = self()
        Spawn.if_room(fn -> hold(caller, sender, socket, capped) end, priority: :high)

      _needless_or_not_ours ->
        :ok = lift(cap)
        nil
    end
  end

  @doc "Returns when the cap is lifted."
  @spec lift(cap :: pid | nil) :: :ok
  def lift(nil), do: :ok

  def lift(cap) do
    monitor = Process.monitor(cap)
    send(cap, :lift)
    receive do: ({:DOWN, ^monitor, _, _, _} -> :ok)
  end

  @doc """
  Whether the cap helps a socket now. With a long round trip, it would make the socket repeat data
  that isn't lost.
  """
  @spec suits?(TcpInfo.t() | nil) :: boolean
  def suits?(nil), do: false
  def suits?(info), do: info.retransmits > 0 and info.timeout_ms <= div(@cap, 2)

  defp info(port) do
    {@tcp, option, size} = TcpInfo.option()

    case :inet.getopts(port, [raw(option, size)]) do
      {:ok, [{:raw, _, _, bytes}]} -> TcpInfo.parse(bytes)
      _closed_or_odd -> nil
    end
  end

  # Returns nil for a socket with `keepalive`, so that it isn't capped. Our `TCP_USER_TIMEOUT`
  # would override the timeout that follows from the user's keepalive settings.
  defp read(port) do
    case :inet.getopts(port, [:keepalive, raw(@user_timeout, 4), raw(@rto_max, 4)]) do
      {:ok,
       [{:keepalive, false}, {_, _, _, <<timeout::32-native>>}, {_, _, _, <<cap::32-native>>}]} ->
        {timeout, cap}

      _keepalive_or_closed ->
        nil
    end
  end

  defp raw(option, size), do: {:raw, @tcp, option, size}

  # The process that holds a cap. It sets the timeout before the cap, and removes it after the
  # cap, because Linux would give up too soon on a socket that only has the cap.
  defp hold(caller, sender, socket, {timeout, cap}) do
    _ = Process.monitor(caller)
    _ = :erlang.monitor(if(is_port(sender), do: :port, else: :process), sender)

    with {:ok, duplicate} <- Otp.duplicate(socket),
         :ok <- replace(duplicate, @user_timeout, 0, timeout) do
      if replace(duplicate, @rto_max, @linux_cap, cap) == :ok do
        receive do: (_lift_or_down -> :ok)
      end

      _ = replace(duplicate, @rto_max, cap, @linux_cap)
      replace(duplicate, @user_timeout, timeout, 0)
    end
  end

  defp replace(duplicate, option, old, new) do
    case :socket.getopt_native(duplicate, {@tcp, option}, :integer) do
      {:ok, ^old} -> :socket.setopt_native(duplicate, {@tcp, option}, new)
      _not_ours_or_odd -> :error
    end
  end
end
