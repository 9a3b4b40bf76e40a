defmodule NativeGossip.Cluster.Interfaces.SharedNetworksTest do
  @moduledoc """
  The child finds its peers on every network that it shares with them, with default names and no
  DNS.
  """
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Lan, Mesh, Namespace}
  alias NativeGossip.Dev.Network.{Filter, Interface}
  alias NativeGossip.Test.AllClear

  @quick [heartbeat_interval: 200]

  defp start(host, options \\ []), do: Lan.child(Lan.room(host), @quick ++ options)

  defp broadcasts(beam), do: Map.new(Lan.status(beam).memberships, &{&1.name, &1.broadcast})

  defp add_bridges(host, count) do
    commands =
      for n <- 1..count,
          command <- [
            "link add dock#{n} up type veth peer name box#{n}",
            "link set box#{n} up",
            "address add 172.17.#{n}.1/24 dev dock#{n}"
          ],
          do: command

    Namespace.ip(host.enter, commands)
  end

  test "nodes meet without multicast, and without a route", %{network: network} do
    hosts = Enum.map(1..3, &Lan.host(network, &1))
    Enum.each(hosts, &Filter.drop_multicast/1)
    Enum.each(hosts, &Namespace.ip(&1.enter, ["route del 224.0.0.0/4"]))
    [one | _] = beams = Enum.map(hosts, &start/1)

    Mesh.await(beams)
    assert broadcasts(one) == %{"eth0" => {10, 77, 0, 255}}
    assert "#{Lan.status(one)}" =~ "using broadcast to 10.77.0.255"
    assert Enum.flat_map(beams, &Lan.lines(&1, :warning)) == []
    AllClear.assert!(beams, %{"docs/troubleshooting.md" => [:alone]})
  end

  # The manual's two ways around an address whose label names no interface.
  for {label, seeds} <- [{"eth0:lan", []}, {"lan", ["10.77.0.1", "10.77.0.2"]}] do
    test "nodes with #{length(seeds)} seeds meet if their addresses have the label #{label}",
         %{network: network} do
      hosts = Enum.map(1..2, &Lan.host(network, &1))

      for host <- hosts do
        add = "address add #{host.address}/24 broadcast + dev eth0 label #{unquote(label)}"
        Namespace.ip(host.enter, ["address flush dev eth0", add])
      end

      Mesh.await(Enum.map(hosts, &start(&1, seeds: unquote(seeds))))
    end
  end

  test "nodes meet on a second network, where the broadcasts then stop", %{network: network} do
    hosts = [Lan.host(network, 1, lans: [0, 1]), Lan.host(network, 2, lans: [1])]
    [one, _] = beams = Enum.map(hosts, &start/1)

    Mesh.await(beams)
    expected = %{"eth0" => {10, 77, 0, 255}, "eth1" => nil}
    Await.until("only the empty network has them", fn -> broadcasts(one) end, &(&1 == expected))
  end

  test "the fallback stays in a VPN that has the LAN's subnet", %{network: network} do
    hosts = Enum.map(1..2, &Lan.host(network, &1, lans: [0, 1]))

    for {host, n} <- Enum.with_index(hosts, 201) do
      Namespace.ip(host.enter, ["address flush dev eth1", "address add 10.77.0.#{n}/24 dev eth1"])
      Filter.drop_multicast(host)
    end

    on_lan = start(Lan.host(network, 3), secret: "that of another cluster")
    beams = Enum.map(hosts, &start(&1, multicast_if: "eth1"))
    Mesh.await(beams)
    Enum.each(beams, &Lan.await_heartbeats(&1, 10))
    assert Lan.status(on_lan).counters.undecryptable == 0
  end

  test "nodes meet without a warning behind 30 bridges, of which one can't send", %{
    network: network
  } do
    [crowded, _] = hosts = Enum.map(1..2, &Lan.host(network, &1))
    Interface.unplug(crowded)
    add_bridges(crowded, 30)
    Interface.plug(crowded)
    Filter.mute(crowded, "dock1")
    [one, _] = beams = Enum.map(hosts, &start/1)

    Mesh.await(beams)
    Lan.await_heartbeats(one, 15)
    assert [%{name: "eth0", joined: true} | _] = memberships = Lan.status(one).memberships
    assert Enum.count(memberships, & &1.joined) == 20
    assert {Lan.lines(one, :warning), Lan.warnings(one)} == {[], []}
    AllClear.assert!(beams)
  end

  test "nodes meet through a seed on the ninth interface", %{network: network} do
    hosts = Enum.map(1..2, &Lan.host(network, &1, lans: [1]))
    Enum.each(hosts, &Interface.unplug(&1, 1))
    Enum.each(hosts, &add_bridges(&1, 8))
    Enum.each(hosts, &Interface.plug(&1, 1))
    seeds = [multicast_if: "dock1", seeds: ["10.78.0.1", "10.78.0.2"]]
    Mesh.await(Enum.map(hosts, &start(&1, seeds)))
  end

  test "nodes of different groups stay apart, even with the fallback", %{network: network} do
    hosts = Enum.map(1..3, &Lan.host(network, &1))
    Enum.each(hosts, &Filter.drop_multicast/1)

    others = [
      [multicast_addr: "233.252.1.33"],
      [multicast_addr: "233.252.1.34", broadcast_fallback: true]
    ]

    [_, own_group, _] = beams = Enum.zip_with(hosts, [[] | others], &start/2)

    for beam <- beams,
        do: Await.until("it hears others", fn -> Lan.status(beam).counters end, &(&1.cluster > 9))

    assert broadcasts(own_group) == %{"eth0" => nil}
    assert Enum.flat_map(beams, &Beam.connected/1) == []
    assert Enum.flat_map(beams, &Lan.warnings/1) == []
    assert "#{Lan.status(own_group)}" =~ ~r/\[alone\].* Broadcasts .* were refused/
  end
end
