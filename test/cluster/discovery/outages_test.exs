defmodule NativeGossip.Cluster.Discovery.OutagesTest do
  @moduledoc "Real connections are made despite losses, and again after they break."
  use NativeGossip.Test.LanCase, skip: NativeGossip.Test.Requirement.refusing_filter()

  alias NativeGossip.Dev.{Beam, Lan, Mesh, Network}
  alias NativeGossip.Dev.Network.Filter

  @default [heartbeat_interval: 5_000]

  test "six nodes meet with 30 % loss, and again after a partition", %{network: network} do
    hosts = Enum.map(1..6, &Lan.host(network, &1))
    Enum.each(hosts, &Filter.lose(&1, 30, 45_892))
    beams = Enum.map(hosts, &Lan.beam(&1, args: ~w(-kernel net_ticktime 4)))
    Enum.each(beams, &Lan.join(&1, @default))
    Mesh.await(beams)

    Network.split(network, Enum.take(hosts, 3))
    Enum.each(Enum.chunk_every(beams, 3), &Mesh.await/1)
    Network.heal(network, Enum.take(hosts, 3))
    Mesh.await(beams)
  end

  @tag :smoke
  test "a node that can only dial finds its peer after each restart", %{network: network} do
    [open, closed] = Enum.map(1..2, &Lan.host(network, &1))
    Filter.refuse_connections(closed)
    peer = Lan.beam(open)
    Lan.join(peer, @default)

    for _restart <- 1..3 do
      beam = Lan.beam(closed)
      Lan.join(beam, @default)
      Mesh.await([peer, beam])
      Beam.crash(beam)
      Mesh.await_none([peer])
    end
  end
end
