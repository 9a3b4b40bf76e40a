defmodule NativeGossip.Cluster.Diagnosis.FirstMistakesTest do
  @moduledoc "A new user's mistakes show in a finding, and doing what it says forms the cluster."
  use NativeGossip.Test.LanCase, skip: NativeGossip.Test.Requirement.refusing_filter()

  alias NativeGossip.Dev.{Await, Beam, Inside, Lan}
  alias NativeGossip.Dev.Network.Filter
  alias NativeGossip.Test.{AllClear, Firewall, Global, Manual, Topology}

  defp start(host, options) do
    host |> Lan.room() |> Lan.child([heartbeat_interval: 300] ++ options)
  end

  defp reconfigure(beam, options) do
    Beam.call(beam, Inside, :stop_application, [])
    Lan.child(beam, options)
  end

  # The log and the status have to agree.
  defp await_finding(beam, level, code) do
    logged = fn -> Enum.find(Lan.lines(beam, level), &String.starts_with?(&1, "[#{code}] ")) end
    line = Await.until("#{code} is logged", logged, & &1)
    first? = &match?([%{level: ^level, code: ^code} | _], &1)
    [finding | _] = Await.until("it comes first", fn -> Lan.status(beam).findings end, first?)
    assert line =~ finding.fix
    line
  end

  test "the manual opens a firewall for connections first, and then for heartbeats", %{
    network: network
  } do
    # Dials to the walled node hang. If one timed out just as another got through, `global` would
    # cut a connection.
    flags = ~w(-kernel net_setuptime 120) ++ Firewall.pinned_ports()
    join = &(&1 |> Lan.room(args: flags) |> Lan.child(port: 4000, heartbeat_interval: 300))

    [walled | open] = Enum.map(1..3, &Lan.host(network, &1))
    Firewall.close(walled, [:input])
    [one, _other] = healthy = Enum.map(open, join)
    Global.await_sync(healthy)
    Lan.count_losses(one)

    new = join.(walled)
    assert await_finding(new, :warning, :no_echo) =~ ~r/TCP.*first.*UDP port 4000/
    assert "#{Lan.doctor(Lan.beam(walled, name: nil), config: [port: 4000])}" =~ "UDP port 4000"

    rules = Enum.map(Firewall.rules(), &String.replace(&1, "45892", "4000"))
    {before_udp, rest} = Enum.split_while(rules, &(not String.contains?(&1, "udp")))
    Firewall.run(walled, before_udp)
    Global.await_sync([new | healthy])

    Firewall.run(walled, rest)
    Await.until("it hears itself", fn -> Lan.warnings(new) end, &(:no_echo not in &1))
    assert Lan.losses(one) == []

    Beam.stop(new)
    Global.await_sync([join.(walled) | healthy])
    assert Enum.uniq(Lan.losses(one)) == [new.name]
  end

  test "the map names the UDP port of a node that hears no other", %{network: network} do
    [deaf | others] = hosts = Enum.map(1..3, &Lan.host(network, &1))
    for other <- others, do: Filter.drop_udp_of(deaf, other, 4000)
    [_, beam, _] = beams = Enum.map(hosts, &Lan.beam/1)
    Enum.each(beams, &Lan.join(&1, port: 4000))

    map = fn -> to_string(Beam.call(beam, NativeGossip, :map, [:lan])) end
    assert Await.until("it is named", map, &(&1 =~ "[hears_nobody]")) =~ "UDP port 4000"
  end

  test "allow only warns if it keeps out the node's own name too", %{network: network} do
    mistaken = start(Lan.host(network, 1), allow: "App@*, db@*")
    picky = start(Lan.host(network, 2), allow: "*@room2")
    assert await_finding(mistaken, :warning, :filtered) =~ ~s("App@*", "db@*")
    assert await_finding(picky, :info, :filtered) =~ ~s("*@room2")

    Global.await_sync(Enum.map([mistaken, picky], &reconfigure(&1, allow: ~s("app@*"))))
  end

  test "nodes that only allow a hub don't warn, and the map lists a stranger once", %{
    network: network
  } do
    [stranger, hub | spokes] = Lan.beams(network, 1..4)
    Lan.join(stranger, allow: "no_match@*", heartbeat_interval: 10)

    # The hub has three seconds to be heard, so it is ready, but silent.
    Lan.join(hub, allow: ["n2@*", "n3@*", "n4@*"])
    strategy = Beam.call(hub, Inside, :strategy, [:lan])
    loop = Beam.call(hub, Topology, :part, [strategy, NativeGossip.Topology.Loop])
    :ok = Beam.call(hub, :sys, :suspend, [loop, :infinity])
    [first, second] = spokes
    Lan.join(first, allow: "n2@*")
    Await.until("it hears the stranger", fn -> Lan.counters(first) end, &(&1.filtered > 0))
    :ok = Beam.call(hub, :sys, :resume, [loop])

    refute await_finding(first, :info, :filtered) =~ "own name"
    assert Lan.lines(first, :warning) == []

    Lan.join(second, allow: "n2@*")
    Global.await_sync([hub | spokes])

    seen_by = fn ->
      for %{code: :filtered, seen_by: nodes} <-
            Beam.call(hub, NativeGossip, :map, [:lan]).findings,
          do: nodes
    end

    Await.until("both report it together", seen_by, &(["n3@10.77.0.3", "n4@10.77.0.4"] in &1))
  end

  test "allow doesn't warn about the name of a node that has none", %{network: network} do
    Lan.join(Lan.beam(Lan.host(network, 1)), [])
    unnamed = Lan.beam(Lan.host(network, 2), name: nil)
    Lan.join(unnamed, allow: "app@*")
    filtered = fn -> Enum.find(Lan.status(unnamed).findings, &(&1.code == :filtered)) end
    assert Await.until("it is found", filtered, & &1).level == :info
  end

  test "the quotes of a label count, and can be seen", %{network: network} do
    quoted = start(Lan.host(network, 1), cluster: "'app'")
    bare = start(Lan.host(network, 2), cluster: "app")
    assert await_finding(quoted, :warning, :cluster) =~ ~s("'app'")
    assert to_string(Lan.status(quoted)) =~ ~r/^ +cluster +"'app'"$/m

    Global.await_sync([reconfigure(quoted, cluster: "app"), bare])
  end

  test "seeds replace a list of hosts node by node, without multicast", %{network: network} do
    hosts = Enum.map(5..7, &Lan.host(network, &1))
    Enum.each(hosts, &Filter.only_unicast/1)

    start = fn host, title ->
      text = "docs/upgrading.md" |> Manual.block(title) |> String.replace("10.0.0.", "10.77.0.")
      {topologies, _binding} = Code.eval_string("[#{text}]", secret: "the secret of this test")
      tap(Lan.beam(host, name: "my_app"), &Beam.call(&1, Inside, :start_cluster, [topologies]))
    end

    [first | rest] = old = Enum.map(hosts, &Lan.beam(&1, name: "my_app"))
    Enum.each(rest, &Global.connect(first, &1))
    Global.await_sync(old)

    for title <- ["round 1, with both topologies", "round 2, with seeds"],
        host <- hosts,
        reduce: old do
      [replaced | running] ->
        Beam.stop(replaced)
        beams = running ++ [start.(host, title)]
        Global.await_sync(beams)
        predicted = if title =~ "round 1", do: [:seeds, :seeds_silent, :alone, :check!], else: []
        if host == hd(hosts), do: AllClear.assert!(beams, %{"docs/upgrading.md" => predicted})
        beams
    end
  end
end
