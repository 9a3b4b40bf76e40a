defmodule NativeGossip.Cluster.Discovery.TwinsTest do
  @moduledoc "A deploy starts a node with the name of one that still runs."
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Lan, Mesh}

  setup %{network: network} do
    [old | others] =
      beams = for n <- 1..3, do: network |> Lan.host(n) |> Lan.room() |> Lan.child()

    new = Lan.room(Lan.host(network, 4), host_name: "room1")
    Mesh.await(beams)
    Enum.each(others, &Lan.count_losses/1)
    Lan.child(new)
    Await.until("it waits", fn -> "#{Lan.status(new)}" end, &(&1 =~ "waits"))
    %{old: old, new: new, others: others}
  end

  test "the newer one says for whom it waits, harms no node, and takes over after a goodbye",
       %{new: new} = context do
    Lan.await_heartbeats(new, 30)

    # Its application calls the peers.
    for other <- context.others, do: assert(Beam.call(new, Node, :ping, [other.name]) == :pang)
    assert Beam.connected(new) == []

    for text <- ["#{Lan.status(new)}", Enum.join(Lan.lines(new, :warning), "\n")],
        do: assert(text =~ ~r/\[twin\] .* 10\.77\.0\.1:.* this node waits/)

    for other <- context.others,
        do:
          assert(
            {Lan.losses(other), Lan.warnings(other), Lan.lines(other, :warning)} == {[], [], []}
          )

    Beam.call(context.old, NativeGossip, :drain, [:lan])
    await_takeover([new | context.others])
  end

  test "it takes over without a warning after the older one is killed", context do
    Beam.kill(context.old)
    await_takeover([context.new | context.others])
  end

  defp await_takeover(beams) do
    Mesh.await_answers(beams)
    warnings = fn -> Enum.flat_map(beams, &Lan.warnings/1) end
    Await.until("no warning is left", warnings, &(&1 == []), within: 20_000)
  end
end
