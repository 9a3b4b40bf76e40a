defmodule NativeGossip.Cluster.Resolve.OneSeedTest do
  @moduledoc """
  Only unicast passes, and all nodes have the same seed. There is no DNS, and epmd's port is
  closed.
  """
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Lan, Mesh}
  alias NativeGossip.Dev.Network.Filter
  alias NativeGossip.Test.{AllClear, Load}

  defp start(host, args \\ []),
    do: host |> Lan.room(args: args) |> Lan.child(seeds: ["10.77.0.1"], broadcast_fallback: false)

  test "all nodes connect, and stay connected while the seed restarts", %{network: network} do
    [seed_host | _] = hosts = Enum.map(1..4, &Lan.host(network, &1))

    for host <- hosts do
      Filter.drop_multicast(host)
      Filter.drop_tcp(host, 4369)
    end

    [seed | [one, other, _] = others] = beams = Enum.map(hosts, &start/1)
    Mesh.await_answers(beams)
    assert Enum.map(Beam.call(one, NativeGossip, :peers, [:lan]), & &1.name) == ["#{seed.name}"]

    Await.until(
      "all count",
      fn -> "#{Lan.status(one)}" end,
      &(&1 =~ "3 peers connected (2 not heard)")
    )

    AllClear.assert!([one | List.delete(beams, one)])
    Enum.each(others, &Lan.count_losses/1)
    Load.stream(one, other)

    Beam.stop(seed)
    Mesh.await(others)
    seed = start(seed_host)
    Mesh.await_answers([seed | others])
    Await.until("it hears all", fn -> Lan.status(seed).peers.connected end, &(&1 == 3))
    assert others |> Enum.flat_map(&Lan.losses/1) |> Enum.uniq() == [seed.name]
  end

  test "all nodes connect although each name leads to the node that asks", %{network: network} do
    hosts = Enum.map(1..3, &Lan.host(network, &1))
    Enum.each(hosts, &Filter.drop_multicast/1)
    [seed | _] = beams = Enum.map(hosts, &Lan.room/1)
    names = [~c"room1", ~c"room2", ~c"room3"]
    Beam.call_all(beams, :inet_db, :add_host, [{127, 0, 0, 1}, names])
    Beam.call_all(beams, :inet_db, :set_lookup, [[:file]])
    Lan.count_losses(seed)

    Enum.each(beams, &Lan.child(&1, seeds: ["10.77.0.1"], broadcast_fallback: false))
    Mesh.await_answers(beams)
    assert Lan.losses(seed) == []
  end

  for flag <- ["connect_all false", "dist_auto_connect never"] do
    test "with #{flag}, status and map name that flag", %{network: network} do
      hosts = Enum.map(1..3, &Lan.host(network, &1))
      Enum.each(hosts, &Filter.drop_multicast/1)
      [seed, one, _other] = Enum.map(hosts, &start(&1, ~w(-kernel #{unquote(flag)})))
      assert "#{Lan.status(one)}" =~ "[no_introductions] with #{unquote(flag)}"

      map = fn -> "#{Beam.call(seed, NativeGossip, :map, [:lan])}" end
      refute Await.until("the map names it", map, &(&1 =~ unquote(flag))) =~ "switch"
    end
  end
end
