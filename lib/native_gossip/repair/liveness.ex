defmodule NativeGossip.Repair.Liveness do
  @moduledoc false
  # Judges a connection for the option `down_after`, from two samples of it. `Watchdog` takes
  # them.

  @enforce_keys [:owner, :received, :sent, :queued, :heard_ms]
  defstruct @enforce_keys

  @typedoc """
    * `owner`: the process that runs the connection, or a hidden peer's socket. A new connection
      has another one
    * `received`: packets so far
    * `sent`, `queued`: the bytes that the OS has taken so far, and those that wait for it
    * `heard_ms`: the time since the last heartbeat, or nil if that didn't come from the
      connection's address
  """
  @type t :: %__MODULE__{
          owner: pid | port,
          received: non_neg_integer,
          sent: integer,
          queued: non_neg_integer,
          heard_ms: non_neg_integer | nil
        }

  @doc """
  Returns for how many ms the connection has shown no sign of life. `silent_ms` is the silence so
  far, including the time between the two samples. It is returned unchanged if the later sample
  shows no sign of life either.
  """
  @spec silence(before :: t | nil, later :: t, silent_ms :: non_neg_integer) :: non_neg_integer
  def silence(before, later, silent_ms) do
    cond do
      before == nil or before.owner != later.owner -> 0
      later.received != before.received -> 0
      # While data is queued, the OS only accepts more if the peer is receiving, so that is a sign
      # of life. It may be the only one, because the watchdog's request for a sign of life is
      # stuck behind the queued data.
      before.queued > 0 and later.sent != before.sent -> 0
      later.heard_ms != nil -> min(later.heard_ms, silent_ms)
      true -> silent_ms
    end
  end

  @doc """
  What to do after this much silence. An idle peer sends a heartbeat within half the limit, give
  or take `margin_ms`. After that, `:ask` it for a sign of life over the connection. At the limit,
  `:cut` the connection.
  """
  @spec verdict(silent_ms :: integer, limit_ms :: integer, margin_ms :: integer) ::
          :alive | :ask | :cut
  def verdict(silent_ms, limit_ms, margin_ms) do
    cond do
      silent_ms >= limit_ms -> :cut
      silent_ms > div(limit_ms, 2) + margin_ms -> :ask
      true -> :alive
    end
  end
end
