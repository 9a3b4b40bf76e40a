defmodule NativeGossip.Cluster.Discovery.FirewallTest do
  @moduledoc """
  The manual's rules, on hosts that drop all else in both directions, and on hosts that accept it.
  """
  use NativeGossip.Test.LanCase, skip: NativeGossip.Test.Requirement.refusing_filter()

  alias NativeGossip.Dev.{Await, Beam, Inside, Lan, Namespace}
  alias NativeGossip.Dev.Network.Filter
  alias NativeGossip.Test.{Firewall, Global, Requirement}

  defp walled_hosts(network) do
    for number <- 1..3 do
      host = Lan.host(network, number)
      Firewall.close(host, [:input, :output])
      Firewall.run(host, Firewall.rules())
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
      Firewall.run(host, Firewall.ipv6_rules("ff02::4747"))
    end

    form_and_restart(hosts, fn host ->
      host |> Lan.room(args: Firewall.pinned_ports()) |> Lan.child(multicast_addr: "ff02::4747")
    end)
  end

  test "the child forms its cluster behind them by seeds", %{network: network} do
    hosts = walled_hosts(network)
    Enum.each(hosts, &Filter.only_unicast/1)
    form_and_restart(hosts, &start_child(&1, seeds: Enum.map(hosts, fn host -> host.address end)))
  end

  for {family, rules, options} <- [
        {:inet, :iptables_rules, []},
        {:inet6, :ip6tables_rules, [multicast_addr: "ff02::4747"]}
      ] do
    @tag skip: Requirement.netns() || Requirement.iptables()
    test "the child forms its cluster behind iptables over #{family}", %{network: network} do
      hosts = Enum.map(1..3, &Lan.host(network, &1, family: unquote(family)))

      for host <- hosts do
        Firewall.close_with_iptables(host)
        Firewall.run(host, Firewall.unquote(rules)())
      end

      form_and_restart(hosts, &start_child(&1, unquote(options)))
    end
  end

  test "a running cluster keeps its connections while it gets them", %{network: network} do
    hosts = Enum.map(1..3, &Lan.host(network, &1))
    Enum.each(hosts, &Firewall.close(&1, []))
    beams = Enum.map(hosts, &start_child/1)
    Global.await_sync(beams)
    Enum.each(beams, &Lan.count_losses/1)

    for rule <- Firewall.rules() do
      Enum.each(hosts, &Firewall.run(&1, [rule]))
      assert length(Beam.call(hd(beams), Inside, :answering, [30_000])) == 2
    end

    assert Enum.flat_map(beams, &Lan.losses/1) == []
  end

  @stranger {192, 168, 77, 7}
  @ipv6_stranger {0xFD00, 0x99, 0, 0, 0, 0, 0, 7}
  @ipv6_target {0xFD00, 0x99, 0, 0, 0, 0, 0, 1}
  @target {10, 77, 0, 1}

  defp protect(host, :nft, policy) do
    Firewall.close(host, if(policy == :drops, do: [:input], else: []))
    own_rules = ["meta l4proto ipv6-icmp accept", "tcp dport 22 accept"]

    Firewall.run(
      host,
      Enum.map(own_rules, &"nft add rule inet filter input #{&1}") ++ Firewall.rules()
    )
  end

  defp protect(host, :iptables, policy) do
    if policy == :drops, do: Firewall.close_with_iptables(host)
    ssh = for tool <- ~w(iptables ip6tables), do: "#{tool} -A INPUT -p tcp --dport 22 -j ACCEPT"

    Firewall.run(
      host,
      ["ip6tables -A INPUT -p ipv6-icmp -j ACCEPT" | ssh] ++ Firewall.iptables_rules()
    )
  end

  for tool <- [:nft, :iptables], policy <- [:accepts, :drops] do
    if tool == :iptables, do: @tag(skip: Requirement.netns() || Requirement.iptables())

    test "only the cluster and the host reach our ports, if #{tool} #{policy} by default",
         context do
      [host, outside] = Enum.map([1, 9], &Lan.host(context.network, &1))

      Namespace.ip(outside.enter, [
        "address add 192.168.77.7/24 dev eth0",
        "address add fd00:99::7/64 dev eth0 nodad"
      ])

      Namespace.ip(host.enter, [
        "route add 192.168.77.0/24 dev eth0",
        "address add fd00:99::1/64 dev eth0 nodad"
      ])

      protect(host, unquote(tool), unquote(policy))
      [server, visitor] = Enum.map([host, outside], &Lan.beam(&1, name: nil))
      listen(server, [22, 4370, 4379])
      ports = [22, 4369, 4370, 4379]

      assert reached(visitor, {10, 77, 0, 9}, @target, ports) == ports
      assert reached(server, {127, 0, 0, 1}, {127, 0, 0, 1}, ports) == ports
      assert reached(visitor, @stranger, @target, ports) == [22]
      assert reached(visitor, @ipv6_stranger, @ipv6_target, ports) == [22]

      # The packet of the cluster's network is sent last, so the others have had their chance when
      # it arrives.
      for {from, to} <- [
            {@stranger, @target},
            {@ipv6_stranger, @ipv6_target},
            {{10, 77, 0, 9}, @target}
          ] do
        send =
          "{:ok, udp} = :gen_udp.open(0, ip: " <>
            "from); :ok = :gen_udp.send(udp, to, 45_892, inspect(from))"

        Beam.call(visitor, Code, :eval_string, [send, [from: from, to: to]])
      end

      assert Await.until("one has arrived", fn -> packets(server) end, &(&1 != [])) == [
               "{10, 77, 0, 9}"
             ]

      admit(host, unquote(tool), "192.168.77.0/24")
      assert reached(visitor, @stranger, @target, ports) == ports
    end
  end

  defp admit(host, tool, network) do
    rules = if tool == :nft, do: Firewall.rules(), else: Firewall.iptables_rules()
    ours = "10.77.0.0/24"
    Firewall.run(host, for(rule <- rules, rule =~ ours, do: String.replace(rule, ours, network)))
  end

  defp start_child(host, options \\ []),
    do: host |> Lan.room(args: Firewall.pinned_ports()) |> Lan.child(options)

  # On both IP families. The agent keeps the sockets open.
  defp listen(beam, tcp_ports) do
    code = """
    {:ok, _} = Agent.start(fn ->
      for port <- ports, do: {:ok, _} = :gen_tcp.listen(port, [:inet6, ipv6_v6only: false])
      {:ok, udp} = :gen_udp.open(45_892, [:binary, :inet6, ipv6_v6only: false, active: false])
      udp
    end, name: :sockets)
    """

    Beam.call(beam, Code, :eval_string, [code, [ports: tcp_ports]])
  end

  defp packets(beam) do
    udp = Beam.call(beam, :sys, :get_state, [:sockets])
    for {:ok, {_, _, packet}} <- [Beam.call(beam, :gen_udp, :recv, [udp, 0, 0])], do: packet
  end

  defp reached(beam, from, to, ports) do
    connect = &Beam.call(beam, :gen_tcp, :connect, [to, &1, [ip: from], 3_000])
    outcomes = Task.async_stream(ports, connect, max_concurrency: 4, timeout: :infinity)

    for {port, {:ok, outcome}} <- Enum.zip(ports, outcomes),
        outcome != {:error, :timeout},
        do: port
  end

  test "each of ufw's rules for a port first deletes the old one, for which ufw would skip it" do
    page = File.read!("docs/firewalls.md")
    rules = Regex.scan(~r/^# ufw prepend \w+ (.* port .*)$/m, page)
    assert length(rules) == 4
    for [line, rule] <- rules, do: assert(page =~ "# ufw delete allow #{rule}\n#{line}")
  end

  test "each Windows rule names the cluster's network" do
    rules = Regex.scan(~r/^> New-NetFirewallRule .*$/m, File.read!("docs/firewalls.md"))
    assert [_tcp, _udp] = rules
    for [rule] <- rules, do: assert(rule =~ "-RemoteAddress 10.0.0.0/24")
  end
end
