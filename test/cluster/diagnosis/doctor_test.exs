defmodule NativeGossip.Cluster.Diagnosis.DoctorTest do
  @moduledoc "The doctor in a VM without a name, as under Mix, next to real nodes."
  use NativeGossip.Test.LanCase, skip: NativeGossip.Test.Requirement.refusing_filter()

  alias NativeGossip.Dev.{Await, Beam, Inside, Mesh, Namespace}
  alias NativeGossip.Doctor.Report
  alias NativeGossip.Dev.Lan
  alias NativeGossip.Dev.Network.{Filter, Interface}

  @udp 45_892
  @secret "the secret of this test"

  setup %{network: network} = context do
    [here, there] = hosts = Enum.map(1..2, &Lan.host(network, &1, context[:hosts] || []))
    beams = Enum.map(hosts, &Lan.beam/1)
    config = context[:config] || []
    Enum.each(beams, &Lan.join(&1, config, context[:strategy] || NativeGossip.Strategy))
    Mesh.await(beams)
    %{here: here, there: there, beams: beams, config: config, doctor: Lan.beam(here, name: nil)}
  end

  # On a busy machine, one short run may hear too little.
  defp await_codes(context, codes, options \\ []) do
    run = fn -> Lan.doctor(context.doctor, options ++ [config: context.config]) end

    Await.until(
      "it finds #{inspect(codes)}",
      run,
      &(Enum.map(&1.findings, fn f -> f.code end) == codes)
    )
  end

  defp answer(host, config) do
    options = [answer: true, seconds: 600, config: config]
    Beam.call(Lan.beam(host, name: nil), :erlang, :spawn, [NativeGossip.Doctor, :run, [options]])
  end

  defp await_hidden_node_behind_firewall(context) do
    host = Lan.host(context.network, 3)
    hidden = Lan.beam(host, args: ["-hidden"])
    Filter.guard_port(host, 4369, "reject with tcp reset")
    assert Beam.call(hidden, Node, :connect, [hd(context.beams).name])
    Lan.join(hidden, context.config)
    codes = fn -> Enum.map(Lan.doctor(hd(context.beams)).findings, & &1.code) end
    Await.until("it is found", codes, &(:epmd_refused in &1))
  end

  for {what, tags} <- [
        "two interfaces": [hosts: [lans: [0, 1]], config: [multicast_if: :all, secret: @secret]],
        IPv6: [hosts: [family: :inet6], config: [multicast_addr: "ff02::4747"]],
        broadcast: [config: [multicast_addr: "10.77.0.255", broadcast_only: true]],
        "stock nodes": [strategy: Lan.stock(), config: [secret: @secret]]
      ] do
    @tag tags
    test "a healthy cluster with #{what} has no findings, and isn't disturbed", context do
      strategies = Beam.call_all(context.beams, Inside, :strategy, [:lan])
      answer(context.there, context.config)
      report = await_codes(context, [], to: context.there.address)
      assert Enum.uniq(Enum.map(report.facts.interfaces, & &1.echo)) == [:heard]
      assert Report.text(report) =~ ~r/: unicast, multicast\n.*Nothing wrong found.*cookies/s
      refute Report.json(report) <> inspect(report, structs: false, limit: :infinity) =~ @secret
      assert Beam.call_all(context.beams, Inside, :strategy, [:lan]) == strategies
    end
  end

  test "a firewall is found by what it blocks, even between connected nodes",
       %{here: here} = context do
    Filter.guard_port(context.there, 4369, "reject with tcp reset")
    await_codes(context, [:epmd_refused])
    # Now it looks like a cluster without epmd.
    Filter.guard_port(context.here, 4369, "reject with tcp reset")
    await_codes(context, [])
    Namespace.ip(context.here.enter, ["route add blackhole 10.99.0.9"])
    probe = Beam.call(hd(context.beams), NativeGossip.Probe, :run, [:"n@10.99.0.9"])
    assert probe.cause == :host_unreachable

    Enum.each([here, context.there], &Filter.guard_port(&1, 4369, nil))
    Filter.drop_udp_of(here, context.there, @udp)
    await_codes(context, [:alone])
    Interface.without_multicast(here)
    await_codes(context, [:no_multicast])
    Filter.drop_udp(here, :input, @udp)
    await_codes(context, [:no_echo])
    Filter.drop_udp(here, :output, @udp)
    assert [%{facts: %{posix: :eperm}}] = await_codes(context, [:send_by]).findings
  end

  @tag hosts: [family: :inet6, lans: [0, 1]], config: [multicast_addr: "ff02::4747"]
  test "with IPv6, interfaces that can't send only count if none can", context do
    Filter.mute(context.here, "eth1")
    await_codes(context, [])
    Filter.mute(context.here, "eth0")
    await_codes(context, [:send_by, :send_by])
  end

  @tag config: [secret: @secret, resolve: true]
  test "a name with an IPv6 address is probed over IPv6, whatever other nodes use", context do
    [here, there] = for host <- [context.here, context.there], do: %{host | family: :inet6}
    Enum.each([here, there], &Interface.add_address/1)
    args = ~w(-kernel inet_dist_listen_min 9100)
    ipv6 = Lan.beam(%{there | address: "fd00:77::2"}, name: "v6", args: args)
    Lan.join(ipv6, context.config)
    Filter.guard_port(there, 9100, "meta nfproto ipv6 reject with tcp reset")
    assert "#{await_codes(context, [:name_elsewhere])}" =~ "[fd00:77::2]:9100 refuses"

    # The other nodes have no way to dial it, which an answer over IPv6 must not hide.
    Filter.guard_port(there, 9100, nil)
    await_codes(%{context | config: [secret: @secret]}, [:family])

    Enum.each(context.beams, &Beam.stop/1)
    assert [%{facts: %{family: :inet6}}] = await_codes(context, []).facts.probes
  end

  test "only the doctor at the given host counts, and it shows what gets lost", context do
    to = [to: context.there.address, probe: false]
    answer(Lan.host(context.network, 3), [])
    await_codes(context, [:to_unanswered], to)
    answer(context.there, [])
    Filter.lose(context.there, 40, @udp)
    await_codes(context, [:lossy], to)
    Filter.drop_multicast(context.there)
    await_codes(context, [:multicast_lost], to)
  end

  @tag config: [secret: @secret]
  test "hidden nodes, short names and shared names are found", %{there: there} = context do
    Lan.join(Lan.beam(there, name: "hidden", args: ["-hidden"]), context.config)
    await_codes(context, [:hidden])
    Lan.join(Lan.beam(%{there | address: "localhost"}, name: "short"), context.config)
    Lan.join(Lan.beam(%{there | address: context.here.address}, name: "n1"), context.config)
    await_codes(context, [:name_shared, :name_forms], probe: false)
  end

  @tag config: [secret: @secret]
  test "a console is a note, but a hidden node behind a firewall isn't", context do
    console = Lan.beam(context.here, name: "console", args: ~w(-dist_listen false))
    Lan.join(console, context.config)
    run = fn -> Lan.doctor(context.doctor, config: context.config) end
    Await.until("it is noted", run, &match?(%{findings: [], notes: [%{code: :hidden}]}, &1))
    await_hidden_node_behind_firewall(context)
  end

  test "a hidden node isn't taken for a console because its unsigned heartbeats name no port",
       context do
    await_hidden_node_behind_firewall(context)
  end

  test "silence means that nothing was tested if a seed has an address, and the report says why",
       context do
    report = await_codes(%{context | config: [port: 4000, seeds: context.there.address]}, [])
    assert "#{report}" =~ ~r/not tested.*on a node/
    refute "#{report}" =~ ~r/Nothing wrong|firewall/
    assert Report.json(report) =~ ~s("ok":false)
    await_codes(%{context | config: [port: 4000, seeds: "typo.test"]}, [:alone])
  end
end
