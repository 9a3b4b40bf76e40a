defmodule NativeGossip.Network.OneSeedTest do
  @moduledoc "Only unicast passes, and all nodes have the same seed. There is no DNS, and epmd's port is closed."
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Lan, Mesh}
  alias NativeGossip.Dev.Network.Filter
  alias NativeGossip.Test.Load

  defp start(host),
    do: host |> Lan.room() |> Lan.child(seeds: ["10.77.0.1"], broadcast_fallback: false)

  test "all nodes connect, and stay connected while the seed restarts", %{network: network} do
    [seed_host | _] = hosts = Enum.map(1..4, &Lan.host(network, &1))

    for host <- hosts do
      Filter.drop_multicast(host)
      Filter.drop_tcp(host, 4369)
    end

    [seed | [one, other, _] = others] = beams = Enum.map(hosts, &start/1)
    Mesh.await_answers(beams)
    assert Enum.map(Beam.call(one, NativeGossip, :peers, [:lan]), & &1.name) == ["#{seed.name}"]
    Enum.each(others, &Lan.count_losses/1)
    Load.stream(one, other)

    Beam.stop(seed)
    Mesh.await(others)
    seed = start(seed_host)
    Mesh.await_answers([seed | others])
    Await.until("it hears all", fn -> Lan.status(seed).peers.connected end, &(&1 == 3))
    assert others |> Enum.flat_map(&Lan.losses/1) |> Enum.uniq() == [seed.name]
  end
end
