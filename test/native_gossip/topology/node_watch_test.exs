defmodule NativeGossip.Topology.NodeWatchTest do
  use ExUnit.Case, async: true

  alias NativeGossip.Topology.NodeWatch

  # What is said of looks at these times, in seconds, each with whether the node is alive.
  defp said(looks) do
    {said, _watch} =
      Enum.flat_map_reduce(looks, {:unnamed_since, 0}, fn {second, alive?}, watch ->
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

  test "each loss of the name is reported once, without delay" do
    looks = [{0, true}, {1, false}, {2, false}, {50, false}, {51, true}, {52, false}]
    assert said(looks) == [{1, :node_stopped}, {51, :node_named}, {52, :node_stopped}]
  end

  test "a late name is only reported after the warning" do
    looks = [{0, false}, {6, false}, {7, true}, {8, true}]
    assert said(looks) == [{6, :node_unnamed}, {7, :node_named}]
  end
end
