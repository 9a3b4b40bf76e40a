defmodule NativeGossip.Topology.NodeWatchTest do
  use ExUnit.Case, async: true

  alias NativeGossip.Topology.NodeWatch

  # What is said of looks at these times, in seconds, each with whether the node is alive.
  defp said(looks) do
    {said, _watch} =
      Enum.flat_map_reduce(looks, NodeWatch.new(0), fn {second, alive?}, watch ->
        {news, watch} = NodeWatch.observe(watch, alive?, second * 1_000)
        {if(news, do: [{second, news}], else: []), watch}
      end)

    said
  end

  test "a node that has a name from the start causes no event" do
    assert said(for second <- 0..100, do: {second, true}) == []
  end

  test "a node that its application names at the start causes no event" do
    assert said([{0, false}, {4, false}, {5, true}, {6, true}]) == []
  end

  test "a node that stays without a name is reported once, after five seconds" do
    assert said(for second <- 0..100, do: {second, false}) == [{5, :node_unnamed}]
  end

  test "a test run, such as this one, is expected to have no name" do
    assert [node_unnamed: %{expected: true}] =
             NodeWatch.warnings(%{options: %{warn_unnamed: true}})
  end

  test "each loss of the name is reported once, after five seconds" do
    looks = [{0, true}, {1, false}, {5, false}, {6, false}, {50, false}, {51, true}]
    again = [{52, false}, {57, false}]
    assert said(looks ++ again) == [{6, :node_stopped}, {51, :node_named}, {57, :node_stopped}]
  end

  test "a restart of the distribution causes no event" do
    assert said([{0, true}, {10, false}, {11, true}, {20, false}, {24, false}, {25, true}]) == []
  end

  test "a late name is only reported after the warning" do
    looks = [{0, false}, {6, false}, {7, true}, {8, true}]
    assert said(looks) == [{6, :node_unnamed}, {7, :node_named}]
  end
end
