defmodule NativeGossip.Cluster.Resolve.VpnTest do
  @moduledoc """
  Host 2 is heard over the LAN, and its name leads to its address in a VPN. Only host 1 can dial.
  """
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Inside, Lan, Mesh, Namespace}
  alias NativeGossip.Dev.Network.{Filter, Host}
  alias NativeGossip.Test.{Manual, NameServer}

  @moduletag :tmp_dir

  @vpn {100, 64, 0, 2}
  @lan {10, 77, 0, 2}
  @only_listens [connect: {:erlang, :is_atom, []}]
  @any_network [resolve: :any_network]
  @both_cures ~r/DNS.*Only if the nodes needn't stay in a VPN, set resolve: :any_network/

  setup %{network: network, tmp_dir: folder} do
    hosts_file = Path.join(folder, "hosts")
    File.write!(hosts_file, "100.64.0.2 room2 room2.vpn.test\n")
    [here, there] = for n <- 1..2, do: Lan.host(network, n)
    Filter.refuse_connections(here)
    Namespace.ip(there.enter, ["addr add 100.64.0.2/32 dev lo"])
    %{here: Host.with_hosts_file(here, hosts_file), there: there, hosts_file: hosts_file}
  end

  # If two nodes dial each other at once, Erlang drops the attempt of the lesser name. So host 1
  # has the greater.
  defp start(host, name, options \\ []),
    do: host |> Lan.room(host_name: name) |> Lan.child([heartbeat_interval: 200] ++ options)

  defp bring_up_vpn(context),
    do: Namespace.ip(context.here.enter, ["route add 100.64.0.2 dev eth0"])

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

  # Starts both nodes, with a name server for host 1. Only the test dials.
  defp hear(context, ours, theirs, zone, options \\ []) do
    {server, here} = NameServer.start(context.here, context.tmp_dir, zone)
    one = start(here, ours, @only_listens ++ options)
    other = start(context.there, theirs, @only_listens)
    await_heard(one, other)
    {server, one, other}
  end

  defp await_heard(beam, peer) do
    place = "NativeGossip.Native.place(NativeGossip.Topology.Directory.find(:lan).native, name)"
    heard = fn -> Beam.call(beam, Code, :eval_string, [place, [name: "#{peer.name}"]]) end
    Await.until("it is heard", heard, &match?({%{addresses: [_ | _]}, _binding}, &1))
  end

  defp connect(beam, peer), do: Beam.call(beam, Node, :connect, [peer.name])

  defp probe(beam, peer) do
    result = Beam.call(beam, NativeGossip.Probe, :run, [peer.name, [heard_from: @lan]])
    Beam.call(beam, NativeGossip.Probe, :finding, [result])
  end

  for {failure, records} <- [{"doesn't exist", []}, {"gets a SERVFAIL", :servfail}] do
    test "a DNS name that #{failure} waits for the VPN, and the probe says so", context do
      zone = %{{"late.vpn.test", :a} => unquote(records)}
      {server, one, other} = hear(context, "room9.vpn.test", "late.vpn.test", zone)
      refute connect(one, other)

      assert %{code: :name_unresolved, fix: fix} = probe(one, other)
      assert fix =~ @both_cures

      bring_up_vpn(context)
      NameServer.put(server, %{{"late.vpn.test", :a} => [@vpn]})
      assert connect(one, other)
      assert dialled(one, other) == @vpn
    end
  end

  test "a slow name is awaited, even without epmd and with Debian's line", context do
    bring_up_vpn(context)
    Filter.guard_port(context.there, 4369, "iifname != lo drop")
    File.write!(context.hosts_file, "127.0.1.1 room9.vpn.test\n")
    zone = %{{"slow.vpn.test", :a} => [@vpn], {"room9.vpn.test", :a} => [{100, 64, 0, 9}]}
    {server, one, other} = hear(context, "room9.vpn.test", "slow.vpn.test", zone)
    NameServer.delay(server, 600)

    assert connect(one, other)
    assert dialled(one, other) == @vpn
  end

  for {place, address} <- [
        {"a public address", {203, 0, 113, 80}},
        {"another host of the LAN", {10, 77, 0, 80}},
        {"the loopback", {127, 0, 0, 80}}
      ] do
    test "a DNS name that leads to #{place} is only dialled there", context do
      address = unquote(Macro.escape(address))
      Lan.host(context.network, 80)
      zone = %{{"room2.wild.test", :a} => [address]}
      {_server, one, other} = hear(context, "room9.wild.test", "room2.wild.test", zone)
      refute connect(one, other)

      finding = probe(one, other)
      assert finding.facts.addresses == [address]
      assert finding.fix =~ @both_cures
      refute finding.fix =~ "private"
    end
  end

  for {kind, ours, theirs} <- [
        {"an address", "198.18.0.9", "198.18.0.2"},
        {"a name in the hosts file", "room9", "room2"}
      ] do
    test "#{kind} waits for a VPN outside the private ranges too", context do
      File.write!(context.hosts_file, "198.18.0.2 room2\n")
      Namespace.ip(context.there.enter, ["addr add 198.18.0.2/32 dev lo"])
      {_server, one, other} = hear(context, unquote(ours), unquote(theirs), %{})
      refute connect(one, other)
      assert probe(one, other).fix =~ @both_cures

      Namespace.ip(context.here.enter, ["route add 198.18.0.2 dev eth0"])
      assert connect(one, other)
      assert dialled(one, other) == {198, 18, 0, 2}
    end
  end

  describe "on a LAN of /8" do
    setup context do
      for host <- [context.here, context.there] do
        commands = ["addr flush dev eth0", "addr add #{host.address}/8 dev eth0"]
        Namespace.ip(host.enter, commands ++ ["route add default dev eth0"])
      end

      # The VPN is down, and its addresses are in the LAN's subnet.
      Namespace.ip(context.here.enter, ["route add prohibit 10.8.0.0/24"])
    end

    for {kind, ours, theirs} <- [
          {"an address", "10.8.0.9", "10.8.0.2"},
          {"a name in the hosts file", "room9", "room2"}
        ] do
      test "#{kind} waits for a VPN inside that subnet", context do
        File.write!(context.hosts_file, "10.8.0.2 room2\n")
        {_server, one, other} = hear(context, unquote(ours), unquote(theirs), %{})
        refute connect(one, other)
        assert probe(one, other).fix =~ @both_cures
      end
    end

    test "a line in the /24 of the heartbeats may lead into a VPN too", context do
      File.write!(context.hosts_file, "10.77.0.194 room2\n")
      Namespace.ip(context.here.enter, ["route add prohibit 10.77.0.192/28"])
      {_server, one, other} = hear(context, "room9", "room2", %{})
      refute connect(one, other)
      assert probe(one, other).fix =~ @both_cures
    end
  end

  for {kind, ours, theirs, line, cure} <- [
        {"line at 127.0.0.2", "room9", "room2", "127.0.0.2 room2", "/etc/hosts"},
        {"line at 127.0.0.1", "room9", "room2", "127.0.0.1 room2", "/etc/hosts"},
        {"address at the loopback", "127.0.0.9", "127.0.0.2", "", "its host's address"}
      ] do
    test "a peer's #{kind} may be a tunnel, and is waited for", context do
      File.write!(context.hosts_file, unquote(line))
      {_server, one, other} = hear(context, unquote(ours), unquote(theirs), %{})
      refute connect(one, other)

      assert %{code: :name_loopback, fix: fix} = probe(one, other)
      assert fix =~ unquote(cure)
      assert fix =~ ~r/tunnel.*resolve: :any_network/
    end
  end

  test "a line that rules out a replaced host keeps it out until it is corrected", context do
    Namespace.ip(context.here.enter, ["route add prohibit 100.64.0.2"])
    {_server, one, other} = hear(context, "room9", "room2", %{})
    refute connect(one, other)

    File.write!(context.hosts_file, "10.77.0.2 room2\n")
    assert connect(one, other)
  end

  for {line, ours} <- [
        {"127.0.1.1 room2", "room9"},
        {"0.0.0.0 room2", "room9"},
        {"10.77.0.1 room2", "room2"}
      ] do
    test "on #{ours}, the line #{line} says nothing about the peer, for the doctor too",
         context do
      File.write!(context.hosts_file, unquote(line))

      one =
        Lan.beam(%{context.here | address: unquote(ours)}, name: "one", args: Lan.resolve_flag())

      other = start(context.there, "room2", @only_listens)
      await_heard(Lan.child(one, [heartbeat_interval: 200] ++ @only_listens), other)
      assert connect(one, other)
      assert dialled(one, other) == @lan

      child = [cluster: "app", secret: "the secret of this test"]
      assert Lan.doctor(Lan.beam(context.here, name: nil), child: child).findings == []
    end
  end

  for {way, ours, hosts} <- [
        {"its address", "10.77.0.1", ""},
        {"its line in the hosts file", "room9.lan.test", "10.77.0.1 room9.lan.test"}
      ] do
    test "a full name waits although this node's name leads to the LAN by #{way}", context do
      File.write!(context.hosts_file, unquote(hosts))
      {_server, one, other} = hear(context, unquote(ours), "room2.lan.test", %{})
      refute connect(one, other)
      assert probe(one, other).fix =~ @both_cures
    end
  end

  test "a name like room2.local counts as short, but room2.corp.local doesn't", context do
    {_server, one, other} = hear(context, "room9.vpn.test", "room2.Local", %{})
    full = start(Lan.host(context.network, 3), "room2.corp.local", @only_listens)
    await_heard(one, full)

    refute connect(one, full)
    assert connect(one, other)
  end

  defp start_beside(context, one, host_name) do
    beside = Lan.beam(%{context.here | address: host_name}, name: "beside", connect_all: false)
    await_heard(one, Lan.child(beside, @only_listens))
    beside
  end

  test "an address of this host may be tried, wherever the name leads", context do
    File.write!(context.hosts_file, "100.64.0.3 listed.vpn.test\n")
    zone = %{{"stale.vpn.test", :a} => [{100, 64, 0, 3}]}
    {_server, here} = NameServer.start(context.here, context.tmp_dir, zone)
    one = start(here, "room9.vpn.test", @only_listens)

    # The first name is this node's own. Neither it nor the second one resolves.
    for host_name <- ~w(room9.vpn.test unknown.vpn.test stale.vpn.test listed.vpn.test) do
      beside = start_beside(context, one, host_name)
      assert probe(one, beside).code == :reachable, host_name
      assert connect(one, beside), host_name
      Beam.stop(beside)
    end
  end

  test "the doctor says that this node couldn't dial a peer that has dialled it", context do
    File.write!(context.hosts_file, "")
    Filter.clear(context.here)
    {_server, one, other} = hear(context, "room9.vpn.test", "room2.vpn.test", %{})
    Beam.call(other, NativeGossip.Otp, :add_host, [~c"room9.vpn.test", {10, 77, 0, 1}])
    assert connect(other, one)

    assert [%{code: :name_unresolved, seen: seen}] = Lan.doctor(one).findings
    assert seen =~ ~s(:"app@room2.vpn.test" is connected, but this node couldn't dial it)
  end

  describe "with resolve: :any_network" do
    for {kind, ours, theirs} <- [
          {"an address", "100.64.0.9", "100.64.0.2"},
          {"a name in the hosts file", "room9", "room2"},
          {"a DNS name", "room9.vpn.test", "unknown.vpn.test"}
        ] do
      test "#{kind} gives way to the LAN, for the probe too", context do
        {_server, one, other} = hear(context, unquote(ours), unquote(theirs), %{}, @any_network)
        assert probe(one, other).code == :reachable
        assert connect(one, other)
        assert dialled(one, other) == @lan
      end
    end

    test "every topology with resolve must have it, and it outlasts them", context do
      {_server, one, other} = hear(context, "room9.test", "room2.test", %{}, @any_network)
      applies? = fn -> Beam.call(one, NativeGossip.Resolve.AnyNetwork, :applies?, []) end

      Lan.join(one, port: 4001)
      assert applies?.()
      :ok = Beam.call(one, Inside, :stop_cluster, [])

      config = [secret: "the secret of this test", resolve: true, port: 4002]
      topologies = [second: [strategy: NativeGossip.Strategy, config: config]]
      :ok = Beam.call(one, Inside, :start_cluster, [topologies])
      refute connect(one, other)
      :ok = Beam.call(one, Inside, :stop_cluster, [])
      assert connect(one, other)

      :ok = Beam.call(one, Inside, :stop_application, [])
      assert applies?.()
    end

    test "the manual's child needs no DNS, and the doctor outside a node agrees", context do
      block = Manual.block("docs/configuration.md", "the child, outside a VPN")
      {[{NativeGossip, options}], _binding} = Code.eval_string("[#{block}]")
      child = Keyword.put(options, :secret, "the secret of this test")

      Filter.clear(context.here)
      {_server, here} = NameServer.start(context.here, context.tmp_dir, %{})
      Mesh.await([start(here, "room9.test", child), start(context.there, "room2.test", child)])

      outside = Lan.beam(here, name: nil)
      assert Lan.doctor(outside, child: child).findings == []

      default = Keyword.delete(child, :resolve)
      assert [%{code: :name_unresolved} | _] = Lan.doctor(outside, child: default).findings
    end
  end
end
