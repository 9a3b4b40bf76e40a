defmodule NativeGossip.Repair.RetryCap do
  @moduledoc false
  # TCP doubles its pause with each retransmission. So after an outage, a connection can stay silent for as long again.
  # Since Linux 6.15, a socket's pause can be capped.
  #
  # A socket only has the cap while it retransmits, because Linux gives up sooner on a capped socket that *probes*, as one
  # does without a route or with a frozen peer: after 15 s, and after a second if it is closed and still has data to send.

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

  @doc "The settings of a capped socket, or nil if this system has no cap, or is set up to give up early."
  @spec settings() :: settings | nil
  def settings do
    with true <- File.exists?("/proc/sys/net/ipv4/tcp_rto_max_ms"),
         {:ok, text} <- File.read("/proc/sys/net/ipv4/tcp_retries2"),
         {retries, _newline} when retries >= @linux_retries <- Integer.parse(text) do
      # Linux derives its timeout from the cap, so a capped socket needs its own. This one outlasts that of an uncapped
      # socket, whose first ten pauses are together shorter than two long ones.
      {(retries - 6) * @linux_cap, @cap}
    else
      _unsuitable -> nil
    end
  end

  @doc "Caps a socket if it needs that now, and otherwise lifts our cap. Settings that aren't ours stay."
  @spec adjust(port, capped :: settings) :: :ok
  def adjust(port, capped) do
    case read(port) do
      {@untouched, true = _needs_cap?} -> set(port, capped)
      {^capped, false = _needs_cap?} -> set(port, @untouched)
      _right_or_not_ours -> :ok
    end
  end

  @spec lift(port, capped :: settings) :: :ok
  def lift(port, capped) do
    if match?({^capped, _needs_cap?}, read(port)), do: set(port, @untouched), else: :ok
  end

  @doc "Whether the cap helps a socket now. With a long round trip, it would make the socket repeat data that isn't lost."
  @spec suits?(TcpInfo.t()) :: boolean
  def suits?(info), do: info.retransmits > 0 and info.timeout_ms <= div(@cap, 2)

  defp read(port) do
    {@tcp, info, size} = TcpInfo.option()
    options = [:keepalive, raw(@user_timeout, 4), raw(@rto_max, 4), raw(info, size)]

    case :inet.getopts(port, options) do
      {:ok,
       [
         {:keepalive, keepalive?},
         {:raw, _, _, <<timeout::32-native>>},
         {:raw, _, _, <<cap::32-native>>},
         {:raw, _, _, info}
       ]} ->
        # A timeout of ours would override the one that the user's keepalive settings give.
        {{timeout, cap}, not keepalive? and suits?(TcpInfo.parse(info))}

      _closed ->
        nil
    end
  end

  # The cap is never in force without the timeout.
  defp set(port, {timeout, cap} = settings) do
    options = [raw(@user_timeout, <<timeout::32-native>>), raw(@rto_max, <<cap::32-native>>)]
    in_order = if settings == @untouched, do: Enum.reverse(options), else: options
    Enum.each(in_order, &:inet.setopts(port, [&1]))
  end

  defp raw(option, value_or_size), do: {:raw, @tcp, option, value_or_size}
end
