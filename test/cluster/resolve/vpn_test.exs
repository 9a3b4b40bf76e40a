defmodule NativeGossip.Cluster.Resolve.VpnTest do
  @moduledoc """
  Host 2 is heard over the LAN, and its name leads to its address in a VPN. Only host 1 can dial.
  """
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Lan, Mesh, Namespace}
  alias NativeGossip.Dev.Network.{Filter, Host}
  alias NativeGossip.Test.{NameServer, Requirement}

  @moduletag :tmp_dir

  @vpn {100, 64, 0, 2}

  setup %{network: network, tmp_dir: folder} do
    hosts_file = Path.join(folder, "hosts")
    File.write!(hosts_file, "100.64.0.2 room2 room2.vpn.test\n")
    [here, there] = for n <- 1..2, do: Lan.host(network, n)
    Filter.refuse_connections(here)
    Namespace.ip(there.enter, ["addr add 100.64.0.2/32 dev lo"])
    %{here: Host.with_hosts_file(here, hosts_file), there: there}
  end

  # If two nodes dial each other at once, Erlang drops the attempt of the lesser name. So host 1
  # has the greater.
  defp start(host, name, options \\ []),
    do: host |> Lan.room(host_name: name) |> Lan.child([heartbeat_interval: 200] ++ options)

  defp bring_up_vpn(context),
    do: Namespace.ip(context.here.enter, ["route add 100.64.0.2 dev eth0"])

  defp add_tunnel(host),
    do: Namespace.ip(host.enter, ["tuntap add vpn0 mode tun", "addr add 100.64.0.9/32 dev vpn0"])

  defp dialled(beam, peer),
    do: Beam.call(beam, NativeGossip.Topology.Distribution, :remote_address, [peer.name])

  for {kind, ours, theirs} <- [
        {"an address", "100.64.0.9", "100.64.0.2"},
        {"a name in the hosts file", "room9", "room2"},
        {"a name with a dot", "room9.vpn.test", "room2.vpn.test"}
      ] do
    test "#{kind} waits for a VPN that is late, and the finding says so", context do
      one = start(context.here, unquote(ours))
      Beam.call(one, :inet_db, :set_lookup, [[:file]])
      other = start(context.there, unquote(theirs))

      find = fn -> Enum.find(Lan.status(one).findings, &(&1.code == :name_elsewhere)) end
      assert Await.until("it is probed", find, & &1).fix =~ "Check the VPN"
      assert Beam.connected(one) == []

      bring_up_vpn(context)
      Mesh.await([one, other])
      assert dialled(one, other) == @vpn
    end
  end

  @tag skip: Requirement.netns() || Requirement.tunnel()
  test "a host with a tunnel waits for a name with a dot that resolves slowly", context do
    bring_up_vpn(context)
    add_tunnel(context.here)
    only_listens = [connect: {:erlang, :is_atom, []}]
    one = start(context.here, "room9.vpn.test", only_listens)
    other = start(context.there, "room2.vpn.test", only_listens)
    Await.until("it is heard", fn -> Lan.status(one).counters.accepted end, &(&1 > 2))

    {:ok, @vpn} = Beam.call(one, :inet, :getaddr, [~c"room2.vpn.test", :inet])
    :ok = Beam.call(one, :sys, :suspend, [:inet_gethost_native])
    options = [heard_from: {10, 77, 0, 2}, step_timeout: 500]
    result = Beam.call(one, NativeGossip.Probe, :run, [other.name, options])
    assert Beam.call(one, NativeGossip.Probe, :finding, [result]).fix =~ "has a tunnel"

    Beam.call(one, :timer, :apply_after, [1_000, :sys, :resume, [:inet_gethost_native]])
    assert Beam.call(one, Node, :connect, [other.name])
    assert dialled(one, other) == @vpn
  end

  @tag skip: Requirement.netns() || Requirement.tunnel()
  test "it falls back if the name turns out not to exist, but not if its server fails", context do
    add_tunnel(context.here)
    zone = %{{"gone.vpn.test", :a} => :servfail}
    {server, here} = NameServer.start(context.here, context.tmp_dir, zone)
    NameServer.delay(server, 400)
    only_listens = [connect: {:erlang, :is_atom, []}]
    one = start(here, "100.64.0.9", only_listens)
    other = start(context.there, "gone.vpn.test", only_listens)
    Await.until("it is heard", fn -> Lan.status(one).counters.accepted end, &(&1 > 2))
    refute Beam.call(one, Node, :connect, [other.name])

    NameServer.put(server, %{})
    Await.until("it connects", fn -> Beam.call(one, Node, :connect, [other.name]) end, & &1)
  end

  test "a stale record gives way if this node is named on the heartbeats' network", context do
    zone = %{{"stale.pods.test", :a} => [{10, 99, 0, 2}]}
    {_server, here} = NameServer.start(context.here, context.tmp_dir, zone)
    one = here |> Lan.beam(name: "z", args: Lan.resolve_flag()) |> Lan.child()
    other = start(context.there, "stale.pods.test")

    Mesh.await([one, other])
    assert dialled(one, other) == {10, 77, 0, 2}
  end
end
