defmodule NativeGossip.Diagnosis.MnesiaWatchTest do
  use ExUnit.Case, async: true

  alias NativeGossip.Diagnosis.MnesiaWatch

  # The overdue nodes after these looks, which are 5 s apart.
  defp overdue(looks) do
    {_counts, overdue} =
      Enum.reduce(looks, {%{}, []}, fn apart, {counts, _} -> MnesiaWatch.count(counts, apart) end)

    overdue
  end

  test "a node is overdue after 40 s apart" do
    assert overdue(List.duplicate([:a@h], 8)) == []
    assert overdue(List.duplicate([:a@h], 8) ++ [[:a@h, :b@h]]) == [:a@h]
  end

  test "the time of one deploy doesn't count for the next" do
    deploy = List.duplicate([:a@h], 8)
    assert overdue(deploy ++ [[]] ++ deploy) == []
  end
end
