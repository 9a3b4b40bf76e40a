defmodule NativeGossip.Repair.TcpInfoTest do
  use ExUnit.Case, async: true

  alias NativeGossip.Repair.TcpInfo

  defp answering?(fields) do
    quiet = [retransmits: 0, probes: 0, unacked: 0, sent_ms: 600, answered_ms: 900, timeout_ms: 5]
    TcpInfo.answering?(struct!(TcpInfo, Keyword.merge(quiet, fields)))
  end

  test "a host with a full buffer answers although it has missed a probe, but not after three" do
    assert answering?(probes: 1)
    refute answering?(probes: 3)
  end

  test "data in flight only shows a dead host if nothing was acknowledged since" do
    refute answering?(unacked: 10)
    assert answering?(unacked: 10, answered_ms: 600)
  end
end
