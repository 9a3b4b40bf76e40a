defmodule NativeGossip.Cluster.Resolve.AddressOrderTest do
  @moduledoc """
  Where a peer is dialled if its name and its heartbeats disagree. Only host 1 can dial.
  """
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Lan, Mesh, Namespace}
  alias NativeGossip.Dev.Network.{Filter, Host, Interface}

  @moduletag :tmp_dir
  @any_network [resolve: :any_network]
  @same_port ~w(-kernel inet_dist_listen_min 9100 inet_dist_listen_max 9100)

  setup %{network: network, tmp_dir: folder} do
    hosts_file = Path.join(folder, "hosts")
    File.write!(hosts_file, "")
    here = Lan.host(network, 1)
    Filter.refuse_connections(here)

    %{
      here: Host.with_hosts_file(here, hosts_file),
      there: Lan.host(network, 2),
      hosts: hosts_file
    }
  end

  # If two nodes dial each other at once, Erlang drops the attempt of the lesser name. So host 1
  # has the greatest.
  defp start(host, args \\ [], options \\ []) do
    host_name = if host.number == 1, do: "room9", else: "room#{host.number}"

    host
    |> Lan.room(host_name: host_name, args: args)
    |> Lan.child([heartbeat_interval: 200] ++ options)
  end

  defp dialled(beam, peer) do
    Beam.call(beam, NativeGossip.Topology.Distribution, :remote_address, [peer.name])
  end

  # An attempt that is under way may be past its first address. The strategy monitors the task of
  # each one.
  defp between_attempts(beam, function) do
    [lan: strategy] = Beam.call(beam, NativeGossip, :topologies, [])
    :ok = Beam.call(beam, :sys, :suspend, [strategy])
    attempts = fn -> Beam.call(beam, Process, :info, [strategy, :monitors]) end
    Await.until("no attempt is under way", attempts, &(&1 == {:monitors, []}))
    function.()
    :ok = Beam.call(beam, :sys, :resume, [strategy])
  end

  defp accepted_connections(beam) do
    [names, values] =
      for "Tcp:" <> line <- File.stream!("/proc/#{beam.os_pid}/net/snmp"), do: String.split(line)

    names |> Enum.zip(values) |> Map.new() |> Map.fetch!("PassiveOpens") |> String.to_integer()
  end

  # The name leads into a VPN, and the heartbeats come from the LAN.
  defp start_with_vpn(context) do
    Namespace.ip(context.here.enter, ["route add 10.99.0.2 dev eth0"])
    Namespace.ip(context.there.enter, ["addr add 10.99.0.2/32 dev lo"])
    one = start(context.here)

    # On a busy machine, the native resolver may take longer than it is given.
    Beam.call(one, :inet_db, :set_lookup, [[:file]])
    Beam.call(one, :inet_db, :add_host, [{10, 99, 0, 2}, [~c"room2"]])
    one
  end

  test "the address of the name goes first, also after a call to the peer while it was down",
       context do
    one = start_with_vpn(context)

    for _start <- 1..2 do
      other = start(context.there)
      Mesh.await([one, other])
      assert dialled(one, other) == {10, 99, 0, 2}

      Beam.stop(other)
      Mesh.await_none([one])
      assert Beam.call(one, Node, :ping, [other.name]) == :pang
    end
  end

  test "it also goes first after attempts that no address accepted, and the log shows it",
       context do
    one = start_with_vpn(context)
    Filter.refuse_connections(context.there)
    other = start(context.there)
    Await.until("several have failed", fn -> Lan.status(one).counters.announced end, &(&1 >= 3))

    between_attempts(one, fn -> Filter.clear(context.there) end)
    Mesh.await([one, other])
    assert dialled(one, other) == {10, 99, 0, 2}
    logged? = &(&1 =~ "connected to :app@room2 at 10.99.0.2")
    Await.until("it is logged", fn -> Enum.join(Lan.lines(one)) end, logged?)
  end

  test "a peer with two subnets on one interface is dialled at the address in its multicast_if",
       context do
    Interface.renumber(context.there, "192.0.2.2")
    Interface.add_address(context.there)
    Namespace.ip(context.here.enter, ["route add default via 10.77.0.99"])

    [one, other] =
      beams = [start(context.here), start(context.there, [], multicast_if: "10.77.0.2")]

    Mesh.await(beams)
    assert dialled(one, other) == {10, 77, 0, 2}
  end

  for {wrong, address} <- [
        {"the loopback", "127.0.1.1"},
        {"this host", "10.77.0.1"},
        {"an address that no host has", "10.77.0.99"}
      ] do
    test "a name that leads to #{wrong} gives way to the source of the heartbeats", context do
      File.write!(context.hosts, "#{unquote(address)} room2\n")
      one = start(context.here, @same_port, @any_network)
      [_one, other] = beams = [one, start(context.there, @same_port)]
      Mesh.await(beams)
      assert dialled(one, other) == {10, 77, 0, 2}
    end
  end

  test "a name that leads to another node doesn't disturb that node", context do
    File.write!(context.hosts, "10.77.0.3 room2\n")
    args = @same_port ++ ~w(-connect_all false)
    one = start(context.here, args, @any_network)
    third = start(Lan.host(context.network, 3), args)
    Mesh.await([one, third])
    Enum.each([one, third], &Lan.count_losses/1)

    Mesh.await_answers([one, third, start(context.there, args)])
    assert Lan.losses(one) ++ Lan.losses(third) == []
  end

  test "a name is used as soon as it resolves", context do
    Namespace.ip(context.here.enter, ["route add 10.99.0.2 dev eth0"])
    Namespace.ip(context.there.enter, ["addr add 10.99.0.2/32 dev lo"])
    one = start(context.here)
    other = start(context.there, ~w(-kernel inet_dist_use_interface {10,99,0,2}))
    Await.until("it has failed", fn -> Lan.warnings(one) end, &(&1 != []))

    File.write!(context.hosts, "10.99.0.2 room2\n")
    Mesh.await([one, other], within: 20_000)
  end

  test "a name that resolves slowly still leads into the VPN", context do
    Namespace.ip(context.here.enter, ["route add 10.99.0.2 dev eth0"])
    Namespace.ip(context.there.enter, ["addr add 10.99.0.2/32 dev lo"])
    File.write!(context.hosts, "10.99.0.2 room2\n")
    only_listens = [connect: {:erlang, :is_atom, []}]
    one = start(context.here, [], only_listens)
    start(context.there, ~w(-kernel inet_dist_use_interface {10,99,0,2}), only_listens)
    Await.until("it is heard", fn -> Lan.status(one).counters.accepted end, &(&1 > 2))

    slow_dial = """
    _starts_the_resolver = :inet.getaddr(~c"room2", :inet)
    :sys.suspend(:inet_gethost_native)
    :timer.apply_after(1_000, :sys, :resume, [:inet_gethost_native])
    Node.connect(:app@room2)
    """

    assert {true, _binding} = Beam.call(one, Code, :eval_string, [slow_dial])
  end

  test "a name that doesn't exist leaves one address, which is dialled without a check",
       context do
    only_listens = [connect: {:erlang, :is_atom, []}]
    [one, other] = for host <- [context.here, context.there], do: start(host, [], only_listens)
    Beam.call(one, :inet_db, :set_lookup, [[:file]])
    Await.until("it is heard", fn -> Lan.status(one).counters.accepted end, &(&1 > 2))

    before = accepted_connections(other)
    assert Beam.call(one, Node, :connect, [other.name])
    assert accepted_connections(other) == before + 1
  end

  test "behind NAT, a peer is dialled at the seed that it is heard from", context do
    Enum.each([context.here, context.there], &Filter.drop_multicast/1)
    Filter.publish(context.there, "10.77.0.102")
    options = [broadcast_fallback: false, seeds: ["10.77.0.1", "10.77.0.102"]]
    [one, other] = beams = for host <- [context.here, context.there], do: start(host, [], options)
    Mesh.await(beams)
    assert dialled(one, other) == {10, 77, 0, 102}
  end

  test "if none works, the finding names each with its outcome", context do
    File.write!(context.hosts, "10.77.0.3 room2\n")
    Lan.host(context.network, 3)
    Filter.refuse_connections(context.there)
    one = start(context.here, [], @any_network)
    start(context.there, @same_port)

    # A probe leaves out the address of the name if the resolver is late.
    status =
      Await.until("it is probed", fn -> "#{Lan.status(one)}" end, &(&1 =~ "10.77.0.3:9100"))

    assert status =~ "10.77.0.3:9100 [port_refused]"
    assert status =~ "10.77.0.2:9100 [port_refused]"
    assert status =~ "10.77.0.3:4369 [name_unregistered]"
  end
end
