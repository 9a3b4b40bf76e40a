defmodule NativeGossip.Topology.Throttle do
  @moduledoc false
  # Decides whether to report a state: only if it changed, and less and less often if it keeps
  # changing.

  alias NativeGossip.Native
  alias NativeGossip.Util.Clock

  # After this long without a report, the pauses start over.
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

  @doc "Makes any next state count as a change. The pauses stay."
  @spec forget_state(t) :: t
  def forget_state(nil), do: nil
  def forget_state(history), do: %{history | state: nil}
end
