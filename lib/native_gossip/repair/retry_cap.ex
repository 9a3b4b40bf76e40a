defmodule NativeGossip.Repair.RetryCap do
  @moduledoc false
  # TCP doubles its pause with each retransmission. So after an outage, a connection can stay
  # silent for as long again. Since Linux 6.15, a socket's pause can be capped.
  #
  # A socket only has the cap while it retransmits, because Linux gives up sooner on a capped
  # socket that *probes*, as one does without a route or with a frozen peer: after 15 s, and after
  # a second if it is closed and still has data to send.
  #
  # A closed port can't lift its cap. So each cap is a process that holds a duplicate of the
  # socket. It lifts the cap and lets go of the socket as soon as the connection ends.
  #
  # A socket is left alone if the user has set `keepalive`, `TCP_USER_TIMEOUT` or
  # `TCP_RTO_MAX_MS`, has lowered `net.ipv4.tcp_retries2` or `net.ipv4.tcp_rto_max_ms`, or if its
  # round trips can take half a second.

  alias NativeGossip.Otp
  alias NativeGossip.Repair.TcpInfo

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
        # Linux derives its timeout from the cap, so a capped socket needs its own. This one
        # outlasts that of an uncapped socket, whose first ten pauses are together shorter than
        # two long ones.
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
  Caps a socket if it needs that now, and otherwise lifts our cap. Settings that aren't ours stay.
  Takes and returns the process of the cap, or nil without one. It ends with the caller at the
  latest.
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
        Process.spawn(fn -> hold(caller, sender, socket, capped) end, priority: :high)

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

  # A timeout of ours would override the one that the user's keepalive settings give.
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

  # The cap is never in force without the timeout.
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
