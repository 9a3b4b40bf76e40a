defmodule NativeGossip.Cluster.Diagnosis.CloudTest do
  @moduledoc "Hosts without multicast, whose firewalls drop packets without an error."
  use NativeGossip.Test.LanCase, skip: NativeGossip.Test.Requirement.refusing_filter()

  alias NativeGossip.Dev.{Await, Beam, Inside, Lan, Mesh, Namespace}
  alias NativeGossip.Dev.Network.Filter
  alias NativeGossip.Test.AllClear

  @seeds ["10.77.0.1", "10.77.0.2"]

  setup %{network: network} do
    hosts = Enum.map(1..2, &Lan.host(network, &1))
    Enum.each(hosts, &Filter.only_unicast/1)
    %{hosts: hosts}
  end

  defp start(host, options, args \\ []) do
    host |> Lan.room(args: args) |> Lan.child([heartbeat_interval: 500] ++ options)
  end

  defp await_warning(beam, code) do
    logged = fn -> Enum.find(Lan.lines(beam, :warning), &String.starts_with?(&1, "[#{code}]")) end
    line = Await.until("#{code} is logged", logged, & &1)
    assert Enum.map(Lan.status(beam).findings, &to_string/1) == [line]
    line
  end

  test "seeds that don't answer are a warning, until the first peer", %{
    hosts: [here, there] = hosts
  } do
    Filter.drop_udp_of(here, there, 4000)
    Filter.drop_udp_of(there, here, 4000)
    options = [seeds: @seeds, port: 4000]
    [one, other] = Enum.map(hosts, &start(&1, options))

    line = await_warning(one, :seeds_silent)

    advice = "Check the address.*provider's firewall.*TCP.*UDP port 4000"
    assert line =~ ~r/including 10.77.0.2:4000. #{advice}/

    report = Lan.doctor(one)
    assert Enum.map(report.findings, &to_string/1) == [line]

    for view <- [Lan.status(one), report] do
      assert "#{view}" =~ ~r/10.77.0.1: this host\n.*10.77.0.2: not heard/
    end

    Beam.crash(other)
    Enum.each(hosts, &Filter.clear/1)
    beams = [one, start(there, options)]
    Mesh.await(beams)
    Await.until("it is over", fn -> Lan.status(one).findings end, &(&1 == []))
    Await.until("it is logged", fn -> "#{Lan.lines(one)}" end, &(&1 =~ "cleared: [seeds_silent]"))
    assert "#{Lan.status(one)}" =~ "10.77.0.2: heard"
    AllClear.assert!(beams)
  end

  test "a seed with another secret is silent too, and the warning says so", %{
    hosts: [here, there]
  } do
    seed = start(there, seeds: there.address)
    new = start(here, seeds: there.address, secret: ~s("the secret of this test"))
    assert await_warning(new, :seeds_silent) =~ "another secret or label"
    assert await_warning(seed, :undecryptable) =~ here.address

    Beam.call(new, Inside, :stop_application, [])
    Mesh.await([seed, Lan.child(new, seeds: there.address)])
  end

  test "neither a node that is its only seed nor a silent spare seed is a warning", context do
    [spare, single, witness] = Enum.map(3..5, &Lan.host(context.network, &1))
    Filter.drop_udp(spare, :input, 45_892)
    Filter.drop_udp(spare, :input, 4001)

    quiet = [
      start(single, seeds: single.address, port: 4000)
      | Enum.map(context.hosts, &start(&1, seeds: [spare.address | @seeds]))
    ]

    # This one starts last, so the others have had as long to warn.
    await_warning(start(witness, seeds: spare.address, port: 4001), :seeds_silent)
    assert Enum.flat_map(quiet, &(Lan.warnings(&1) ++ Lan.lines(&1, :warning))) == []
  end

  test "a node that stays alone says so once, unless that is to be expected", context do
    [here, there] = context.hosts
    [seeded, unnamed, local] = Enum.map(3..5, &Lan.host(context.network, &1))

    [gone, left_behind] =
      for name <- ~w(a b), do: Lan.child(Lan.beam(local, name: name), port: 4000)

    Mesh.await([gone, left_behind])
    Beam.stop(gone)

    by_hand = Lan.child(Lan.beam(local, name: "e"), port: 4004)
    true = Beam.call(by_hand, Node, :connect, [Lan.beam(local, name: "f").name])

    quiet = [
      left_behind,
      by_hand,
      start(seeded, seeds: seeded.address, port: 4001),
      Lan.child(Lan.beam(unnamed, name: nil), port: 4002),
      Lan.child(Lan.beam(local, name: "c"), secret: nil),
      tap(
        Lan.beam(local, name: "d"),
        &Lan.join(&1, multicast_addr: "127.255.255.255", port: 4003)
      )
    ]

    # Its second interface works, so the first gets no warning of its own.
    blocked = Lan.host(context.network, 6, lans: [0, 1])
    Filter.mute(blocked, "eth0")

    # These start last, so the others have had as long.
    lone = [
      {start(here, []), "set the option seeds"},
      {tap(Lan.beam(there), &Lan.join(&1, [])), "set the option seeds"},
      {start(blocked, port: 4005), "multicast fails on eth0:"}
    ]

    alone = &Enum.filter(Lan.lines(&1, :info), fn line -> line =~ "[alone]" end)

    for {beam, advice} <- lone do
      assert [line] = Await.until("it says so", fn -> alone.(beam) end, &(&1 != []))
      assert line =~ advice
      assert Enum.map(Lan.status(beam).findings, &to_string/1) == [line]
    end

    assert Enum.flat_map(quiet, alone) == []
  end

  test "two doctors only advise seeds to a node that has none", %{hosts: [here, there]} do
    Beam.call(Lan.beam(there, name: nil), :erlang, :spawn, [
      NativeGossip.Doctor,
      :run,
      [[answer: true, seconds: 600]]
    ])

    doctor = Lan.beam(here, name: nil)

    run = fn config ->
      test = fn -> Lan.doctor(doctor, to: there.address, config: config) end
      Await.until("multicast is missed", test, &("#{&1}" =~ "[multicast_lost]"))
    end

    assert "#{run.([])}" =~ ~r/seeds: none.*\[multicast_lost\][^\n]*Set the option seeds/s
    report = run.(seeds: [there.address, "localhost"])
    assert "#{report}" =~ ~r/10.77.0.2: not asked\n.*localhost: 127.0.0.1/
    refute "#{report}" =~ ~r/set the option seeds/i
    assert :multicast_lost in Enum.map(report.notes, & &1.code)
  end

  for {source, code} <- [{"its own address", :other_node}, {"the gateway", :name_unresolved}] do
    test "if all packets seem to come from #{source}, names by address are advised, and work", %{
      hosts: hosts
    } do
      for host <- hosts do
        source = if unquote(code == :other_node), do: host.address, else: "10.77.0.254"

        Namespace.run(host.enter, [
          "nft",
          "add table ip proxy; add chain ip proxy input { type nat hook input priority 100; " <>
            "}; " <>
            "add rule ip proxy input ip saddr != #{host.address} udp dport 45892 snat to " <>
            "#{source}"
        ])
      end

      port = ~w(-kernel inet_dist_listen_min 4370)
      [one, _other] = beams = Enum.map(hosts, &start(&1, [seeds: @seeds], port))
      assert await_warning(one, unquote(code)) =~ "RELEASE_NODE=app@ADDRESS"

      Enum.each(beams, &Beam.stop/1)

      Mesh.await(
        for host <- hosts,
            do: host |> Lan.beam(args: port ++ Lan.resolve_flag()) |> Lan.child(seeds: @seeds)
      )
    end
  end
end
