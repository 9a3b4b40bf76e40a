defmodule NativeGossip.Cluster.Discovery.MulticastTest do
  @moduledoc """
  The kernel delivers the groups that were joined and no
  others, whatever else is joined on the host.
  """
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Lan, Mesh, OsProcess}
  alias NativeGossip.Test.{AllClear, Requirement}

  @group {233, 252, 1, 32}

  @tag :smoke
  test "hosts that share a secret become a full mesh, and one without it reads nothing",
       %{network: network} do
    [stranger | beams] = Lan.beams(network, 1..3)
    Lan.join(stranger, [])
    Enum.each(beams, &Lan.join(&1, secret: "a secret"))

    Mesh.await(beams)
    assert Enum.all?(beams, &OsProcess.joined?(&1.os_pid, @group))

    heard =
      Await.until(
        "the stranger has heard all of them",
        fn -> Lan.counters(stranger) end,
        &(&1.malformed >= 10)
      )

    assert %{accepted: 0, announced: 0} = heard

    for beam <- beams do
      Await.until(
        "#{beam.name} refuses the stranger's plain packets",
        fn -> Lan.counters(beam) end,
        &(&1.unsealed > 0)
      )
    end

    assert Mesh.seen([stranger]) == %{stranger.name => []}
  end

  @tag skip: Requirement.netns() || Requirement.groups_apart()
  test "a node hears only the group it joined, whatever others on its host have joined",
       %{network: network} do
    host = Lan.host(network, 1)
    alone = Lan.beam(host, name: "alone")
    neighbour = Lan.beam(host, name: "neighbour")
    [far] = Lan.beams(network, [2])
    Lan.join(alone, [])
    Enum.each([neighbour, far], &Lan.join(&1, multicast_addr: "233.252.1.33"))
    Mesh.await([neighbour, far])

    # Both groups are on one port, and the other one's packets reach this host.
    Await.until(
      "the neighbour has heard the other host",
      fn -> Lan.counters(neighbour) end,
      &(&1.accepted >= 20)
    )

    assert %{received: echo, echoed: echo, accepted: 0} = Lan.counters(alone)
    assert Mesh.seen([alone]) == %{alone.name => []}
  end

  test "with broadcast_only, hosts become a full mesh and join no group", %{network: network} do
    beams = Lan.beams(network, 1..2)
    Enum.each(beams, &Lan.join(&1, broadcast_only: true, multicast_addr: "10.77.0.255"))
    Mesh.await(beams)
    refute Enum.any?(beams, &OsProcess.joined?(&1.os_pid, @group))
    AllClear.assert!(beams)
  end
end
