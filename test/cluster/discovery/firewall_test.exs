defmodule NativeGossip.Cluster.Discovery.FirewallTest do
  @moduledoc "The manual's rules, on hosts that drop all else, in both directions."
  use NativeGossip.Test.LanCase, skip: NativeGossip.Test.Requirement.refusing_filter()

  alias NativeGossip.Dev.{Await, Beam, Lan, Namespace}
  alias NativeGossip.Dev.Network.Filter
  alias NativeGossip.Test.{Firewall, Global}

  defp walled_hosts(network) do
    for number <- 1..3 do
      host = Lan.host(network, number)
      Firewall.close(host, [:input, :output])
      Enum.each(Firewall.rules(), &Firewall.add(host, &1))
      host
    end
  end

  defp form_and_restart([first | _] = hosts, start) do
    [crashing | others] = beams = Enum.map(hosts, start)
    Global.await_sync(beams)
    Beam.crash(crashing)
    beams = [start.(first) | others]
    Global.await_sync(beams)
    assert Enum.flat_map(beams, &Lan.warnings/1) == []
    beams
  end

  test "a topology forms its cluster behind them, by multicast and epmd", %{network: network} do
    form_and_restart(walled_hosts(network), fn host ->
      tap(Lan.beam(host, args: Firewall.pinned_ports()), &Lan.join(&1, []))
    end)
  end

  test "the child forms its cluster behind them over IPv6, with the manual's changes", %{
    network: network
  } do
    hosts = Enum.map(1..3, &Lan.host(network, &1, family: :inet6))

    for host <- hosts do
      Firewall.close(host, [:input, :output])
      Enum.each(Firewall.ipv6_rules("ff02::4747"), &Firewall.add(host, &1))
    end

    form_and_restart(hosts, fn host ->
      host |> Lan.room(args: Firewall.pinned_ports()) |> Lan.child(multicast_addr: "ff02::4747")
    end)
  end

  test "the child forms its cluster behind them by seeds, and another network reaches no port", %{
    network: network
  } do
    [host | _] = hosts = walled_hosts(network)
    Enum.each(hosts, &Filter.only_unicast/1)
    seeds = Enum.map(hosts, & &1.address)

    [beam | _] =
      form_and_restart(
        hosts,
        &(&1 |> Lan.room(args: Firewall.pinned_ports()) |> Lan.child(seeds: seeds))
      )

    outside = Lan.host(network, 9)
    Namespace.ip(outside.enter, ["address add 192.168.77.7/24 dev eth0"])
    Namespace.ip(host.enter, ["route add 192.168.77.0/24 dev eth0"])
    visitor = Lan.beam(outside, name: nil)

    # The packet of the cluster's network is sent last, so the other one has had its chance when it arrives.
    for {source, packet, reaches?} <- [
          {{192, 168, 77, 7}, "LCAG\x01", false},
          {{10, 77, 0, 9}, "noise", true}
        ] do
      for port <- [4369, 4370] do
        {outcome, _} =
          Beam.call(visitor, :gen_tcp, :connect, [
            {10, 77, 0, 1},
            port,
            [ip: source],
            if(reaches?, do: 30_000, else: 1_000)
          ])

        assert outcome == :ok == reaches?
      end

      send =
        "{:ok, udp} = :gen_udp.open(0, ip: source); :ok = :gen_udp.send(udp, {10, 77, 0, 1}, 45_892, packet)"

      Beam.call(visitor, Code, :eval_string, [send, [source: source, packet: packet]])
    end

    counters = fn -> Beam.call(beam, NativeGossip, :counters, [:lan]) end

    assert Await.until("one has arrived", counters, &(&1.undecryptable == 1)).authenticated_gossip ==
             0
  end

  test "each rule names the cluster's network, except those for IGMP" do
    rules =
      Regex.scan(~r/^(# nft|> New-NetFirewallRule) .*$/m, File.read!("docs/operations.md"),
        capture: :first
      )

    assert Enum.any?(rules, &(hd(&1) =~ "-RemoteAddress"))
    for [rule] <- rules, do: assert(rule =~ ~r"10\.0\.0\.0/24|igmp")
  end
end
