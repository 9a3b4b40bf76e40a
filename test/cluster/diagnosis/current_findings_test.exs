defmodule NativeGossip.Cluster.Diagnosis.CurrentFindingsTest do
  @moduledoc "Findings follow the present, and show their evidence."
  use NativeGossip.Test.LanCase, skip: NativeGossip.Test.Requirement.refusing_filter()

  alias NativeGossip.Dev.{Await, Beam, Inside, Lan, Mesh, Namespace}
  alias NativeGossip.Dev.Network.Filter

  @secret [secret: "the secret of this test"]

  setup %{network: network} do
    [here, there] = Enum.map(1..2, &Lan.host(network, &1))
    %{here: here, there: there}
  end

  defp join(beams, config \\ []),
    do: tap(beams, fn _ -> Enum.each(beams, &Lan.join(&1, config)) end)

  defp await_finding(beam, code, level \\ :warning) do
    findings = fn -> Beam.call(beam, NativeGossip, :status, [:lan]).findings end
    hd(Await.until("#{code}", findings, &match?([%{code: ^code, level: ^level}], &1)))
  end

  test "a duplicate topology that has never heard a peer doesn't hide its silence", context do
    hosts = [context.here, context.there, Lan.host(context.network, 3)]
    [one, silent, _heard] = beams = Enum.map(hosts, &Lan.child(Lan.room(&1)))
    peers = fn -> Lan.status(one).peers.connected end
    Mesh.await(beams)
    Await.until("it hears both", peers, &(&1 == 2))
    [lan: first] = Beam.call(one, NativeGossip, :topologies, [])

    Filter.drop_udp_of(context.here, context.there, 45_892)
    Lan.child(one)
    findings = fn -> Beam.call(one, NativeGossip, :status, [first]).findings end
    missed? = &(&1.code == :fell_silent and &1.nodes == ["#{silent.name}"])
    assert Await.until("it is missed", findings, &Enum.any?(&1, missed?))
  end

  test "a drained peer isn't silent if only a duplicate topology got its goodbye", context do
    hosts = [context.here, context.there, Lan.host(context.network, 3)]
    Enum.each(hosts, &Filter.only_unicast/1)
    options = [seeds: Enum.map(hosts, & &1.address), heartbeat_interval: 500]
    [one, drained, _staying] = Enum.map(hosts, &Lan.child(Lan.room(&1), options))
    [lan: first] = Beam.call(one, NativeGossip, :topologies, [])
    heard_ms = &for(peer <- Beam.call(one, NativeGossip, :peers, [&1]), do: peer.heard_ms)
    Await.until("it hears both", fn -> heard_ms.(first) end, &match?([_, _], &1))

    Lan.child(one, options)
    [second] = Keyword.values(Beam.call(one, NativeGossip, :topologies, [])) -- [first]
    Await.until("the duplicate takes over", fn -> heard_ms.(first) end, &(Enum.min(&1) > 2_000))
    Await.until("it hears both", fn -> heard_ms.(second) end, &match?([_, _], &1))

    Beam.call(drained, NativeGossip, :drain, [:lan])
    Await.until("the goodbye is old", fn -> heard_ms.(second) end, &(Enum.max(&1) > 33_000))
    assert Beam.call(one, NativeGossip, :status, [first]).findings == []
  end

  test "a new cause replaces the old one, in the doctor at once", %{here: here, there: there} do
    one = Lan.beam(here)
    wrapped = [strategy: NativeGossip.Strategy, connect: {Node, :connect, []}]
    Beam.call(one, Inside, :start_cluster, [[lan: wrapped]])
    join([Lan.beam(there, cookie: :another, args: ~w(-kernel inet_dist_listen_min 9100))])
    assert await_finding(one, :cookie).seen =~ "tried 10.77.0.2:9100 over IPv4"

    Filter.guard_port(there, 9100, "reject with tcp reset")
    assert [%{code: :port_refused}] = Lan.doctor(one).findings
    await_finding(one, :port_refused)
    codes = fn -> for "[" <> line <- Lan.lines(one, :warning), do: hd(String.split(line, "]")) end
    Await.until("each is logged once", codes, &(&1 == ~w(cookie port_refused)))
  end

  test "a connection that keeps ending has its reason", %{here: here, there: there} do
    [one] = join([Lan.beam(here, args: ~w(-kernel net_ticktime 4))])
    [without_probes] = join([Lan.beam(there)], probe: false)
    assert await_finding(one, :unstable).seen =~ "net_tick_timeout"
    assert await_finding(without_probes, :unstable).seen =~ "no lasting connection"

    # Now it isn't heard after its next loss, as in the moment after any of them.
    Filter.drop_udp_of(here, there, 45_892)
    Filter.drop_udp_of(there, here, 45_892)
    peers = fn -> Beam.call(one, NativeGossip, :peers, [:lan]) end
    Await.until("it is lost", peers, fn [peer] -> peer.lost_ms && peer.heard_ms > 2_000 end)
    assert :unstable in Lan.warnings(one)
    assert :unstable in Enum.map(Lan.doctor(one).findings, & &1.code)
  end

  test "a route that leads elsewhere is shown", %{network: network, there: there} do
    host = Lan.host(network, 3, lans: [0, 1])
    Namespace.ip(host.enter, ["route add #{there.address} dev eth1"])
    [one, _] = join([Lan.beam(host), Lan.beam(there)])

    assert await_finding(one, :host_unreachable).seen =~
             "takes eth1, but heartbeats arrive on eth0"
  end

  test "flags that differ are named", %{here: here, there: there} do
    [one, _] =
      join(
        for {host, port} <- [{here, 1}, {there, 2}],
            do: Lan.beam(host, args: ~w(-erl_epmd_port 678#{port}))
      )

    assert await_finding(one, :port_refused).fix =~ "the same -erl_epmd_port"
    assert Beam.call(one, NativeGossip.Probe, :run, [:"b@fd00::5"]).cause == :family
  end

  test "another secret is only a warning while this node is alone", %{here: here, there: there} do
    [one] = join([Lan.beam(here)], @secret)
    join([Lan.beam(there, name: "stranger")], secret: "the secret of another cluster")
    await_finding(one, :undecryptable)

    Mesh.await([one | join([Lan.beam(there)], @secret)])
    await_finding(one, :undecryptable, :info)
    assert %{findings: [], notes: [%{code: :undecryptable}]} = Lan.doctor(one)
    assert %{findings: 0} = Beam.call(one, Inside, :gauges, [])
  end

  test "both nodes know which of them is hidden", %{here: here, there: there} do
    for beam <- join([Lan.beam(here, args: ["-hidden"]), Lan.beam(there)]),
        do: assert(await_finding(beam, :hidden, :info).nodes == ["n1@10.77.0.1"])
  end

  test "broadcasts that don't come back are found like multicast", %{here: here} do
    config = [multicast_addr: here.broadcast]
    outside = Lan.beam(here, name: nil)
    assert [%{code: :alone}] = Lan.doctor(outside, config: config).findings

    Filter.drop_udp(here, :input, 45_892)
    await_finding(hd(join([Lan.beam(here)], config)), :no_echo)
    assert [%{code: :no_echo}] = Lan.doctor(outside, config: config).findings
  end
end
