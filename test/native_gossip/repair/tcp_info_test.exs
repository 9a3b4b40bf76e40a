defmodule NativeGossip.Repair.TcpInfoTest do
  use ExUnit.Case, async: true

  alias NativeGossip.Repair.TcpInfo

  defp paused?(fields) do
    quiet = [retransmits: 0, probes: 0, sent_ms: 600, answered_ms: 600, timeout_ms: 5]
    TcpInfo.paused?(struct!(TcpInfo, Keyword.merge(quiet, fields)), 60_000)
  end

  test "a host with a full buffer answers although it has missed a probe, but not after three" do
    assert paused?(probes: 1)
    refute paused?(probes: 3)
  end

  test "a pause ends with the patience" do
    assert paused?(sent_ms: 59_999)
    refute paused?(sent_ms: 60_000)
  end

  test "a host doesn't answer if it has acknowledged nothing since the last data" do
    refute paused?(probes: 1, sent_ms: 40, answered_ms: 2_260)
    assert paused?(sent_ms: 2_260, answered_ms: 40)
  end
end
