defmodule NativeGossip.Repair.LivenessTest do
  use ExUnit.Case, async: true

  alias NativeGossip.Repair.Liveness

  @idle %Liveness{owner: :one, received: 7, sent: 100, queued: 0, heard_ms: nil}

  defp silence(before, changes), do: Liveness.silence(before, struct!(before, changes), 3_000)

  test "silence goes on until something arrives, or the connection is a new one" do
    assert silence(@idle, []) == 3_000
    assert silence(@idle, received: 8) == 0
    assert silence(@idle, owner: :other) == 0
    assert Liveness.silence(nil, @idle, 3_000) == 0
  end

  test "only an advancing queue shows life: an empty buffer takes data for a dead host too" do
    assert silence(%{@idle | queued: 5_000}, sent: 200) == 0
    assert silence(%{@idle | queued: 5_000}, queued: 9_000) == 3_000
    assert silence(@idle, sent: 200) == 3_000
  end

  test "a heartbeat from the connection's address shortens the silence, and never prolongs it" do
    assert silence(@idle, heard_ms: 500) == 500
    assert silence(@idle, heard_ms: 9_000) == 3_000
  end

  test "a peer is asked after half the limit, and cut at the limit" do
    verdicts = for ms <- [2_100, 2_101, 3_999, 4_000], do: Liveness.verdict(ms, 4_000, 100)
    assert verdicts == [:alive, :ask, :ask, :cut]
  end
end
