defmodule NativeGossip.Topology.Throttle do
  @moduledoc false
  # Decides whether to report a state: only if it changed, and less and less often if it keeps changing.

  # After this long without a report, the pauses start over.
  @day_ms 86_400_000

  @typedoc "The state that was last reported, the number of reports so far, and the time of the last one."
  @type t :: %{state: term, reports: pos_integer, at: integer} | nil

  @spec check(t, state :: term, now_ms :: integer) :: {report? :: boolean, t}
  def check(history, state, now \\ System.monotonic_time(:millisecond))
  def check(%{state: state} = history, state, _now), do: {false, history}

  def check(%{reports: reports, at: at} = history, state, now) when now - at < @day_ms do
    if now - at >= NativeGossip.Native.log_pause(reports - 1),
      do: {true, %{state: state, reports: reports + 1, at: now}},
      else: {false, history}
  end

  def check(_history, state, now), do: {true, %{state: state, reports: 1, at: now}}
end
