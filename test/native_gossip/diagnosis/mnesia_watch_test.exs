defmodule NativeGossip.Diagnosis.MnesiaWatchTest do
  use ExUnit.Case, async: true

  alias NativeGossip.Dev.{Await, Beam, Epmd, FreePort, Lan, Mesh}
  alias NativeGossip.Diagnosis.MnesiaWatch
  alias NativeGossip.Test.{Global, Topology}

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

  @tag :slow
  test "a node of the schema is only apart while it is connected" do
    epmd = Epmd.start_link()
    [a, b] = for name <- ~w(a b), do: Global.start(epmd, name, ~w(-mnesia schema_location ram))
    [:ok, :ok] = Beam.call_all([a, b], :mnesia, :start, [])
    {:ok, [_b]} = Beam.call(a, :mnesia, :change_config, [:extra_db_nodes, [b.name]])

    Lan.join(a, port: FreePort.udp(), multicast_if: "127.0.0.1")
    [lan: strategy] = Beam.call(a, NativeGossip, :topologies, [])
    watch = Beam.call(a, Topology, :part, [strategy, MnesiaWatch])

    look = fn ->
      Beam.call(a, Kernel, :send, [watch, :look])
      Lan.warnings(a)
    end

    :stopped = Beam.call(b, :mnesia, :stop, [])
    Await.until("it warns", look, &(:mnesia_apart in &1))

    Beam.stop(b)
    Mesh.await_none([a])
    refute :mnesia_apart in look.()
  end
end
