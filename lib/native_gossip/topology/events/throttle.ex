defmodule NativeGossip.Topology.Events.Throttle do
  @moduledoc false
  # Decides whether to report a state: only if it changed, and less and less often if it keeps
  # changing.

  alias NativeGossip.Native
  alias NativeGossip.Util.Clock

  # The minimum pause between two reports grows with each report. After this long without one, it
  # is reset.
  @day_ms 86_400_000

  @typedoc """
  The state that was last reported, the number of reports so far, and the time of the last one.
  """
  @type t :: %{state: term, reports: pos_integer, at: integer} | nil

  @spec check(t, state :: term, now_ms :: integer) :: {report? :: boolean, t}
  def check(history, state, now \\ Clock.now())
  def check(nil, state, now), do: {true, %{state: state, reports: 1, at: now}}

  def check(history, state, now) do
    cond do
      history.state == state -> {false, history}
      now - history.at >= @day_ms -> check(nil, state, now)
      now - history.at < Native.log_pause(history.reports - 1) -> {false, history}
      true -> {true, %{state: state, reports: history.reports + 1, at: now}}
    end
  end

  @doc """
  Forgets the last reported state, so that the next state counts as a change even if it is the
  same. The minimum pause until the next report still applies.
  """
  @spec forget_state(t) :: t
  def forget_state(nil), do: nil
  def forget_state(history), do: %{history | state: nil}
end
