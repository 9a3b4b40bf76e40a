defmodule NativeGossip.Cluster.Interfaces.GroupRouteTest do
  @moduledoc "Routes by which a user keeps the group off the LAN that has the default route."
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Lan, Mesh, Namespace}
  alias NativeGossip.Test.AllClear

  setup %{network: network} do
    hosts = [host, other] = Enum.map(1..2, &Lan.host(network, &1))
    Namespace.ip(host.enter, ["route del 224.0.0.0/4", "route add default dev eth0"])
    {:ok, host: host, other: other, beams: Enum.map(hosts, &Lan.beam/1)}
  end

  test "a route that refuses the group leaves no interface, unless it refuses all addresses",
       %{host: host, beams: [ours | _]} do
    # Routers null-route the reserved ranges, so those don't stand for all addresses.
    reserved = ~w(192.0.2.0/24 198.18.0.0/15 198.51.100.0/24 203.0.113.0/24 240.0.0.0/4)
    Namespace.ip(host.enter, Enum.map(reserved, &"route add blackhole #{&1}"))
    Lan.join(ours, [])

    for kind <- ~w(unreachable prohibit blackhole) do
      await_joined(ours, ["eth0"])
      Namespace.ip(host.enter, ["route add #{kind} 224.0.0.0/4"])
      await_joined(ours, [])
      assert Lan.warnings(ours) == [:route_refused]
      Namespace.ip(host.enter, ["route del #{kind} 224.0.0.0/4"])
    end

    assert hd(Lan.lines(ours, :warning)) =~ ~r/^\[route_refused\].*route.*multicast_if/

    Namespace.ip(host.enter, ["route add unreachable 224.0.0.0/4"])
    await_joined(ours, [])
    Namespace.ip(host.enter, ["route replace unreachable default"])
    await_joined(ours, ["eth0"])
    Namespace.ip(host.enter, ["route del unreachable default"])
    await_joined(ours, [])
  end

  test "the log doesn't add that such a node is alone", %{host: host, beams: [ours, peer]} do
    Namespace.ip(host.enter, ["route add blackhole 224.0.0.0/4"])
    Enum.each([ours, peer], &Lan.join(&1, []))

    # The peer has started later, and so its check comes later.
    Await.until("its peer says so", fn -> alone(peer) end, &(&1 != []))
    assert {Lan.warnings(ours), alone(ours)} == {[:route_refused], []}
  end

  test "multicast_if overrides such a route", %{host: host, beams: beams} do
    Namespace.ip(host.enter, ["route add blackhole 224.0.0.0/4"])
    Enum.each(beams, &Lan.join(&1, multicast_if: "eth0"))
    Mesh.await(beams)
    AllClear.assert!(beams)
  end

  test "seeds make such a route an info", %{host: host, other: other, beams: [ours, peer]} do
    Namespace.ip(host.enter, ["route add blackhole 224.0.0.0/4"])
    Lan.join(ours, seeds: other.address)
    Lan.join(peer, seeds: host.address)
    Mesh.await([ours, peer])

    findings = fn -> for found <- Lan.status(ours).findings, do: {found.code, found.level} end
    Await.until("it is an info", findings, &(&1 == [route_refused: :info]))
  end

  test "hosts that route the group to a bridge's port send there, and hear by the bridge",
       %{host: host, other: other, beams: beams} do
    for %{enter: enter, address: address} <- [host, other] do
      Namespace.ip(enter, [
        # Linux would take its source address from this interface, which comes first.
        "link add mgmt up type veth peer name far",
        "address add 192.168.9.1/24 dev mgmt",
        "link add br0 up type bridge mcast_snooping 0",
        "address flush dev eth0",
        "link set eth0 master br0",
        "address add #{address}/24 dev br0",
        "route replace default dev br0",
        "route replace 224.0.0.0/4 dev eth0"
      ])
    end

    # A port that was up before it joined the bridge keeps its link-local address.
    Namespace.ip(other.enter, ["address add fe80::2/64 dev eth0 nodad"])

    Enum.each(beams, &Lan.join(&1, []))
    Mesh.await(beams)
    AllClear.assert!(beams)

    for beam <- beams do
      assert [%{name: "eth0", heard_ms: heard_ms}] = Lan.status(beam).memberships
      assert is_integer(heard_ms)
    end
  end

  test "a VPN that has the route, but no IPv4 address yet, is the only interface",
       %{host: host, beams: [ours | _]} do
    Namespace.ip(host.enter, [
      "link add vpn0 up type veth peer name far",
      "link set far up",
      "address add fe80::5/64 dev vpn0 nodad",
      "route add 224.0.0.0/4 dev vpn0"
    ])

    Lan.join(ours, [])
    await_joined(ours, ["vpn0"])
    advice = ~r/\[alone\].*doesn't use eth0: .*multicast_if/
    Await.until("the status says so", fn -> "#{Lan.status(ours)}" end, &(&1 =~ advice))

    Namespace.ip(host.enter, ["link set far down"])
    await_joined(ours, [])
    assert hd(Lan.await_lines(ours, :warning)) =~ ~r/^\[route_unusable\].* vpn0 .*multicast_if/
  end

  test "the log names the loopback if a route has chosen it, but not if the options have",
       %{host: host, beams: [routed, listed]} do
    Namespace.ip(host.enter, ["link set lo multicast on", "route add 224.0.0.0/4 dev lo"])
    Lan.join(listed, multicast_if: "127.0.0.1")
    Lan.join(routed, [])

    assert [line] = Await.until("it says so", fn -> alone(routed) end, &(&1 != []))
    assert line =~ ~r/only uses the loopback.*multicast_if/
    assert line in Enum.map(Lan.status(routed).findings, &to_string/1)
    assert alone(listed) == []
  end

  defp alone(beam), do: Enum.filter(Lan.lines(beam, :info), &(&1 =~ "[alone]"))

  defp await_joined(beam, names) do
    joined = fn -> for %{joined: true} = it <- Lan.status(beam).memberships, do: it.name end
    Await.until("it has joined on #{inspect(names)}", joined, &(&1 == names))
  end
end
