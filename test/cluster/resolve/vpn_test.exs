defmodule NativeGossip.Cluster.Resolve.VpnTest do
  @moduledoc """
  Host 2 is heard over the LAN, and its name leads to its address in a VPN. Only host 1 can dial.
  """
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Lan, Mesh, Namespace}
  alias NativeGossip.Dev.Network.{Filter, Host}
  alias NativeGossip.Test.{Manual, NameServer}

  @moduletag :tmp_dir

  @vpn {100, 64, 0, 2}
  @lan {10, 77, 0, 2}
  @only_listens [connect: {:erlang, :is_atom, []}]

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
  defp hear(context, ours, theirs, zone) do
    {server, here} = NameServer.start(context.here, context.tmp_dir, zone)
    one = start(here, ours, @only_listens)
    other = start(context.there, theirs, @only_listens)
    await_heard(one, other)
    {server, one, other}
  end

  defp await_heard(beam, peer) do
    [name, host] = for part <- String.split("#{peer.name}", "@"), do: to_charlist(part)
    target = %{name: name, host: host}
    heard = fn -> Beam.call(beam, NativeGossip.Resolve.Dialler, :heard, [target]) end
    Await.until("it is heard", heard, &match?({_entry, %{addresses: [_ | _]}}, &1))
  end

  defp connect(beam, peer), do: Beam.call(beam, Node, :connect, [peer.name])

  for {failure, records} <- [{"doesn't exist", []}, {"gets a SERVFAIL", :servfail}] do
    test "a long name that #{failure} waits for the VPN, and the probe says so", context do
      zone = %{{"late.vpn.test", :a} => unquote(records)}
      {server, one, other} = hear(context, "room9.vpn.test", "late.vpn.test", zone)
      refute connect(one, other)

      result = Beam.call(one, NativeGossip.Probe, :run, [other.name])
      finding = Beam.call(one, NativeGossip.Probe, :finding, [result])
      assert finding.code == :name_unresolved
      assert finding.fix =~ ~r"VPN.*own name at its LAN address in /etc/hosts.*short names"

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

  for {way, ours, hosts, delay} <- [
        {"its address", "10.77.0.1", "", 0},
        {"a slow DNS", "room9.lan.test", "", 600},
        {"the DNS, despite Debian's line", "room9.lan.test", "127.0.1.1 room9.lan.test", 0},
        {"another address in that subnet", "room9.other.test", "10.77.0.11 room9.other.test", 0}
      ] do
    test "a new host is dialled on the LAN if this node's name leads there by #{way}", context do
      File.write!(context.hosts_file, unquote(hosts))
      zone = %{{"room9.lan.test", :a} => [{10, 77, 0, 1}]}
      {server, one, other} = hear(context, unquote(ours), "new.lan.test", zone)
      NameServer.delay(server, unquote(delay))

      assert connect(one, other)
      assert dialled(one, other) == @lan
    end
  end

  test "a stale record gives way if this node's name leads to the LAN, however slowly", context do
    File.write!(context.hosts_file, "127.0.1.1 room9.test\n")
    zone = %{{"stale.test", :a} => [{10, 99, 0, 2}], {"room9.test", :a} => [{10, 77, 0, 1}]}
    {server, one, other} = hear(context, "room9.test", "stale.test", zone)
    NameServer.delay(server, 600)

    assert connect(one, other)
    assert dialled(one, other) == @lan
  end

  test "systemd-resolved's own answer for this host's name doesn't count", context do
    folder = Path.join(context.tmp_dir, "run/systemd/resolve")
    File.mkdir_p!(folder)
    File.write!("#{folder}/stub-resolv.conf", "nameserver 127.0.0.53\n")
    File.write!("#{folder}/resolv.conf", "nameserver 127.0.0.2\n")

    on_lan = %{{"room9.test", :a} => [{10, 77, 0, 1}]}
    NameServer.listen(context.here, {127, 0, 0, 53}, on_lan)
    upstream = NameServer.listen(context.here, {127, 0, 0, 2}, %{})

    one =
      context.here
      |> Host.with_file("#{folder}/stub-resolv.conf", "/etc/resolv.conf")
      |> Host.with_file(Path.join(context.tmp_dir, "run"), "/run")
      |> start("room9.test", @only_listens)

    other = start(context.there, "unknown.test", @only_listens)
    await_heard(one, other)
    refute connect(one, other)

    NameServer.put(upstream, on_lan)
    assert connect(one, other)
  end

  test "with the manual's line in the hosts file, long names need no name server", context do
    line = Manual.block("docs/configuration.md", "/etc/hosts on kitchen")
    File.write!(context.hosts_file, String.replace(line, "10.0.0.5", context.here.address))
    zone = %{{"garage.example.com", :a} => :silent, {"kitchen.example.com", :a} => :silent}
    {_server, one, other} = hear(context, "kitchen.example.com", "garage.example.com", zone)

    assert connect(one, other)
    assert dialled(one, other) == @lan
  end

  test "a name like kitchen.local counts as short, and this host may always be tried", context do
    {_server, one, other} = hear(context, "room9.vpn.test", "room2.Local", %{})
    beside = Lan.beam(%{context.here | address: "unknown.vpn.test"}, name: "beside")
    await_heard(one, Lan.child(beside, @only_listens))

    assert connect(one, other)
    assert connect(one, beside)
  end

  test "the doctor outside a node judges by the name of the node beside it", context do
    Filter.clear(context.here)
    Mesh.await([start(context.here, "10.77.0.1"), start(context.there, "100.64.0.2")])

    child = [cluster: "app", secret: "the secret of this test"]
    assert Lan.doctor(Lan.beam(context.here, name: nil), child: child).findings == []
  end
end
