defmodule NativeGossip.FindingTest do
  @moduledoc "From events and states to sentences."
  use ExUnit.Case, async: true

  alias NativeGossip.{Events, Finding, Native, Options, Probe, Status}
  alias NativeGossip.ClusterMap.Reports
  alias NativeGossip.Diagnosis.Causes
  alias NativeGossip.Diagnosis.Rules.StatusRules
  alias NativeGossip.Output.Findings.Table
  alias NativeGossip.Topology.Setup
  alias NativeGossip.Topology.Events.Throttle

  @ip {10, 0, 0, 6}
  @eth0 %{name: "eth0", index: 2, address: {10, 0, 0, 5}}

  defp result(cause, changes \\ []) do
    facts =
      [name: "b", host: "b.lan", domain: :shortnames, address: @ip, heard_from: {10, 0, 0, 7}] ++
        [epmd_port: 4369, port: 9100, epmd_module: MyEpmd, obstacle: :name_unregistered] ++
        [answered_as: "c@b.lan", reason: :timeout]

    %Probe.Result{node: :"b@b.lan", cause: cause, facts: struct!(Probe.Facts, facts ++ changes)}
  end

  # An event with only the fields that are documented for it.
  defp sentence(name, changes) do
    examples =
      [node: "b@h", source: {@ip, 1}, target: {@ip, 1}, address: {@ip, 1}, group: @ip] ++
        [cause: :twin, fault: :join, warning: :secret_nil, probe: result(:cookie), step: :bind] ++
        [wanted: {:name, "eth9"}, reason: :down, some: [@eth0], text: "no", name: "app"] ++
        [allow: ["a@*"], cluster: "app", lost_address: @ip] ++
        [heartbeat_form: :plain, addresses: [@ip], connected: [:b@h], outcome: :error] ++
        [interface: if(name == :heartbeat_received, do: "eth0", else: @eth0)]

    {always, optional} = Events.fields(name)
    Events.sentence(name, Map.new(always ++ optional, &{&1, (changes ++ examples)[&1] || 2}))
  end

  test "every event, fault, refusal and cause has a sentence without gaps" do
    rust = Native.names()
    assert rust.events -- Events.names() == [:probe_due, :connection_doubted, :addresses_replaced]
    causes = Table.codes(:connection)

    events =
      Enum.map(Events.names(), &{&1, []}) ++
        Enum.map(rust.faults, &{:fault_raised, fault: &1}) ++
        Enum.map(rust.refusals, &{:packets_refused, cause: &1}) ++
        Enum.map(causes, &{:connect_failed, probe: result(&1)})

    for {name, fields} <- events, do: refute(sentence(name, fields) =~ ~r/[{}]|  |: nil\b/)
  end

  test "placeholders keep their names in the docs" do
    assert Table.markdown(:host) =~ "can't join `{group}` on `{interface}`: `{text}`"
  end

  test "every warning about a state is a finding" do
    warnings = Enum.filter(Events.names(), &(Events.level(&1, %{}) == :warning))
    assert :mnesia_apart in warnings

    for name <- warnings -- [:cluster_awaited, :global_repaired] do
      assert sentence(name, []) =~ ~r/^\[\w+\] /
    end
  end

  test "a sentence has the facts, and text from the network is escaped and cut" do
    assert Probe.finding(result(:name_elsewhere, registered: ["c", "d\n"])).seen ==
             ~S|no connection to :"b@b.lan": its heartbeats come from 10.0.0.7, | <>
               "but its name leads to 10.0.0.6, " <>
               ~S|and epmd at 10.0.0.6:4369 doesn't know b (it knows c, d\x{A})|

    for reason <- [List.duplicate(:x, 10_000), String.duplicate("x", 10_000), {:a, make_ref()}],
        do: assert(byte_size("#{Probe.finding(result(:probe_failed, reason: reason))}") < 500)
  end

  test "an OS error names no cause that it doesn't prove" do
    assert sentence(:fault_raised, fault: :socket, code: 98) =~ "the program that holds the port"
    refute sentence(:fault_raised, fault: :socket, code: 13) =~ "1023"
    assert sentence(:fault_raised, fault: :send_to, code: 1) =~ ": no. Check this host's routes"
  end

  test "ticks that time out while heartbeats arrive point to a firewall and to the MTUs" do
    fields = %{node: "b@h", reason: :net_tick_timeout, heartbeats_arrive: true}
    assert Events.sentence(:peer_disconnected, fields) =~ ~r/firewall.*MTUs/
  end

  test "the option multicast_if is only blamed if its interface doesn't exist" do
    missing = &sentence(:fault_raised, fault: :interface_missing, reason: &1)

    assert missing.(:down) =~ ~r/no link.*cable.*VPN/
    refute missing.(:down) =~ "multicast_if"
    assert missing.(:no_such_name) =~ "Correct the option multicast_if"
  end

  test "a missing address may be a pulled cable, so the advice mentions the link" do
    for reason <- [:no_such_name, :no_such_address] do
      assert sentence(:fault_raised, fault: :interface_missing, reason: reason) =~ "has a link"
    end
  end

  test "a peer on this host that can't be reached by its name gets the advice to use localhost" do
    for code <- ~w(name_unresolved name_elsewhere host_unreachable epmd_refused epmd_filtered
                   port_refused port_filtered)a do
      fix = &Probe.finding(result(code, heard_from: &1), %Setup{name_kind: :short}).fix
      assert fix.({127, 0, 0, 1}) =~ "--sname a@localhost"
      refute fix.({192, 0, 2, 7}) =~ "localhost"

      named_so = %{result(code, heard_from: {127, 0, 0, 1}) | node: :b@localhost}
      refute Probe.finding(named_so, %Setup{name_kind: :short}).fix =~ "a@localhost"
    end
  end

  test "if a proxy may have answered in place of epmd, the advice begins with the address" do
    fix = &Probe.finding(result(&1, heard_from: &2), %Setup{}).fix

    for code <- [:epmd_silent, :epmd_foreign] do
      advice = fix.(code, {192, 0, 2, 7})
      assert advice =~ ~r/^Its heartbeats come from 192.0.2.7, .* leads to 10.0.0.6/

      # The peer's host may have both addresses, and then epmd is the cause after all.
      assert String.ends_with?(advice, Table.fix(code))

      for source <- [nil, @ip, {127, 0, 0, 1}, {0xFE80, 0, 0, 0, 0, 0, 0, 7}],
          do: assert(fix.(code, source) == Table.fix(code))
    end
  end

  test "the advice only names the flag for resolve if that is missing" do
    fix = &Probe.finding(result(&1, port: nil, resolver: &2), %Setup{resolve?: &2 != nil}).fix

    for code <- ~w(epmd_refused epmd_filtered host_unreachable name_unresolved name_elsewhere)a do
      assert fix.(code, :erl_epmd) =~ "-epmd_module"
      refute fix.(code, nil) =~ "-epmd_module"
      refute fix.(code, NativeGossip.Epmd) =~ ~r/-epmd_module|resolve: true/
    end
  end

  test "without resolve, a full host name is offered :any_network, and a short one true" do
    for code <- ~w(name_unresolved name_loopback name_elsewhere)a, secret? <- [true, false] do
      fix = &Probe.finding(%{result(code) | node: &1}, %Setup{secret?: secret?}).fix
      assert fix.(:"b@b.lan") =~ ~r/DNS.*Only if .* VPN, .*resolve: :any_network/
      refute fix.(:"b@b.lan") =~ "resolve: true"
      for short <- [:b@b, :"b@b.local"], do: assert(fix.(short) =~ "resolve: true")
    end
  end

  test "whatever a DNS name leads to, and if it isn't heard, the advice has both cures" do
    confined =
      for code <- ~w(name_unresolved name_loopback name_elsewhere host_unreachable port_refused
                     port_filtered other_node silent closed not_a_node)a,
          do: result(code, confined?: true)

    unheard = [
      result(:name_unresolved, heard_from: nil),
      result(:kept_apart, pair: [:b@b, :c@c]),
      result(:kept_apart, pair: [:"b@b.lan", :"c@c.lan"]),
      result(:kept_apart, pair: [:"b@203.0.113.6", :"c@203.0.113.7"])
    ]

    default = %Setup{secret?: true, resolve?: true}

    for result <- confined ++ unheard do
      assert Probe.finding(result, default).fix =~
               ~r/DNS.*Only if .* VPN, set resolve: :any_network on all nodes$/
    end

    for result <- unheard,
        do: refute(Probe.finding(result, %{default | any_network?: true}).fix =~ "any_network")
  end

  test "only a node with several topologies is told to change every one" do
    fix = &Probe.finding(result(:name_elsewhere, confined?: true), struct!(Setup, &1)).fix
    refute fix.(secret?: true) =~ "topolog"
    assert fix.(secret?: true, several_topologies?: true) =~ ":any_network on every topology"
  end

  test "if two hosts share the name, the advice is a name for each, and not an address" do
    setups = [%Setup{}, %Setup{secret?: true}, %Setup{secret?: true, resolve?: true}]
    shared = [ours: :"a@b.lan", heard_from: {192, 0, 2, 7}]

    for code <- ~w(name_unresolved name_loopback name_elsewhere)a,
        setup <- setups,
        confined? <- [true, nil] do
      fix = Probe.finding(result(code, shared ++ [confined?: confined?]), setup).fix
      assert fix =~ "each host a name of its own"
      assert fix =~ ":any_network" == (confined? == true or not setup.resolve?)
      refute fix =~ "address"
    end

    short = %{result(:name_loopback, shared ++ [ours: :a@b]) | node: :b@b}

    for setup <- [%Setup{}, %Setup{secret?: true}],
        do: assert(Probe.finding(short, setup).fix =~ ~r/each host a name.*resolve: true/)

    for other <- [[ours: :"a@a.lan"], [heard_from: {127, 0, 0, 1}], [heard_from: nil]] do
      refute Probe.finding(result(:name_elsewhere, shared ++ other), %Setup{}).fix =~ "each host"
    end
  end

  test "if a name leads elsewhere and its port is closed, a port that isn't pinned is named" do
    resolving = %Setup{secret?: true, resolve?: true}

    for obstacle <- [:port_refused, :port_filtered],
        setup <- [%Setup{}, resolving],
        confined? <- [true, false] do
      result = result(:name_elsewhere, obstacle: obstacle, confined?: confined?)
      assert Probe.finding(result, setup).fix =~ ~r/pin the port.*publish/i
      assert Probe.finding(result, setup).fix =~ "correct"
      refute Probe.finding(result, %{setup | ports_pinned?: true}).fix =~ ~r/pin the port/i
    end

    refute Probe.finding(result(:name_elsewhere, confined?: true), resolving).fix =~ "publish"
  end

  test "a line that may be a tunnel isn't advised resolve: true, which wouldn't help" do
    for setup <- [%Setup{}, %Setup{secret?: true}] do
      assert Probe.finding(result(:name_loopback, confined?: true), setup).fix =~
               ~r/tunnel.*resolve: :any_network/
    end
  end

  test "a node with a full host name that times out checks its own record before the CPU" do
    fix = &Probe.finding(result(:timed_out, ours: &1)).fix
    assert fix.(:"a@a.lan") =~ ~r/^Read that peer's status, .*this host's record.*CPU/
    for ours <- [:a@a, :"a@10.0.0.5"], do: refute(fix.(ours) =~ "record")
  end

  test "a node with seeds is first advised to list a peer whose address isn't proven" do
    unproven = result(:name_unresolved, resolver: NativeGossip.Epmd)
    fix = &Probe.finding(unproven, %Setup{secret?: true, resolve?: true, seeds?: &1}).fix
    assert fix.(true) =~ ~r/add its host to the option seeds.*name each node/
    refute fix.(false) =~ "seeds"
  end

  test "the options of today's libcluster are explained" do
    for {option, advice} <- [max_new_node_names: "max_peers", max_clock_skew: "unnecessary"] do
      config = [{option, 100}]
      [{name, fields}] = Options.Checks.warnings(Options.validate!(config, :lan), config)
      assert Events.sentence(name, fields) =~ advice
    end
  end

  test "all nodes report a pair in the same words, so that the map has it once" do
    finding = &Probe.finding(result(:kept_apart, pair: [:a@h, :b@h], unheard: &1))
    assert [merged] = Reports.merge([{"a@h", finding.([:b@h])}, {"c@h", finding.([])}])
    assert merged.fix =~ ~r/--hidden.*DNS/
  end

  test "if `global` keeps a pair apart, two nodes may have one of those names" do
    for pair <- [[:a@h, :b@h], [:"a@a.lan", :"b@b.lan"]] do
      finding = Probe.finding(result(:kept_apart, pair: pair), %Setup{resolve?: true})
      assert finding.seen =~ "two nodes have one of these names"
      assert finding.fix =~ "run twice"
    end
  end

  test "if connections keep ending, a restart is named before the network" do
    for result <- [
          result(:kept_apart),
          result(:unstable),
          result(:unstable, said: :net_tick_timeout)
        ] do
      assert [before, _rest] = String.split("#{Probe.finding(result)}", "restart", parts: 2)
      refute before =~ ~r/reach|net_ticktime|firewall/
    end
  end

  test "warnings come before infos" do
    info = Finding.new(:cluster, [source: {@ip, 1}], %Setup{})
    warning = Probe.finding(result(:cookie))
    assert Finding.sort([info, warning]) == [warning, info]
  end

  test "a wait for names says that a node in another language must be hidden" do
    {always, _optional} = Events.fields(:cluster_awaited)
    fields = %{names_missing: true, awaited: 1, connected: [:py@h], outcome: :ok}
    fields = Map.merge(Map.new(always, &{&1, 2}), fields)
    assert Events.sentence(:cluster_awaited, fields) =~ ~r/another language.*must be hidden/
  end

  test "kept_apart names another cookie, whatever the setup" do
    for setup <- [%Setup{}, %Setup{resolve?: true}] do
      assert Probe.finding(result(:kept_apart, pair: [:a@h, :b@h]), setup).fix =~ "another cookie"
    end
  end

  test "the README's finding is a real one" do
    [_, shown] = Regex.run(~r/```text\n(\[cookie\].*?)\n```/s, File.read!("README.md"))
    finding = Probe.finding(%{result(:cookie) | node: :"my_app@10.0.0.6"})
    shown = shown |> String.replace([" (…)", " …"], "") |> String.replace("\n", " ")
    assert String.starts_with?("#{finding}", shown)
  end

  defp findings(status, changes) do
    status =
      struct(
        Status,
        [interval_ms: 5_000, faults: [], memberships: [], counters: %{cluster: 0}] ++ status
      )

    facts = %{failing: %{}, problems: [], hidden: [], twin: nil, alone?: true, setup: %Setup{}}
    StatusRules.of_topology(status, Enum.into([names_used_up?: false] ++ changes, facts), [])
  end

  defp codes(status), do: Enum.map(findings(status, []), & &1.code)

  test "over_limit becomes a warning once unsigned names have used up their limit" do
    refused = [last_refused: %{over_limit: %{source: {@ip, 1}, interface: "eth0", ms: 0}}]
    assert [%{code: :over_limit, level: :info}] = findings(refused, [])

    assert [%{level: :warning, fix: fix}] = findings(refused, names_used_up?: true)
    assert fix =~ "Add a secret, and restart this node"

    assert [%{fix: fix}] = findings(refused, names_used_up?: true, setup: %Setup{secret?: true})
    assert fix =~ "authentication: :required"
  end

  test "without probes, Erlang's own words explain a connection that keeps ending" do
    failing = %{"cut@h" => %{problem: :unstable, peer: %{name: "cut@h"}, probe: nil}}
    findings = &findings([last_refused: %{}], failing: &1, alone?: false, probes?: &2)
    assert findings.(failing, true) == []

    Causes.put("cut@h", :ending, :connection_closed)
    assert [%{code: :unstable, level: :warning, seen: seen}] = findings.(failing, false)
    assert seen =~ "no lasting connection to :cut@h"

    Causes.put("cut@h", :global, true)
    assert [%{code: :kept_apart, level: :warning}] = findings.(failing, false)

    the_cause = %{"far@h" => %{problem: :unreachable, peer: %{name: "far@h"}, probe: nil}}
    assert [%{code: :not_connected}] = findings.(Map.merge(failing, the_cause), false)
  end

  test "a refusal is a finding while it lasts, and explains why no node is heard" do
    refused = &[last_refused: %{unsealed: %{source: {@ip, 1}, ms: &1}}]
    assert codes(refused.(100)) == [:unsealed]
    assert codes(refused.(31_000)) == [:alone]
  end

  test "only a lone node names the interfaces on which its own multicast fails" do
    memberships =
      for {name, faults} <- [eth0: [:no_echo], vpn0: [], wlan0: [:send_by]],
          do: %{name: "#{name}", address: @ip, faults: Enum.map(faults, &%{fault: &1})}

    status = [last_refused: %{}, memberships: memberships]
    assert [%{code: :alone, level: :info} = alone] = findings(status, [])
    assert alone.fix =~ ~r/fails on eth0, wlan0: .*firewall/
    assert findings(status, alone?: false) == []

    assert [%{fix: fix}] = findings([last_refused: %{}], [])
    assert fix == Finding.new(:alone, [], %Setup{}).fix
  end

  test "allow only warns on a node that is alone, and whose own name it excludes" do
    level = &Events.level(:packets_refused, %{cause: :filtered, alone: &1, excludes_self: &2})
    assert level.(true, true) == :warning
    assert [level.(false, true), level.(true, false)] == [:info, :info]
  end

  test "a state that changes all day takes 17 log lines, and one that stays takes one" do
    for {state_at, lines} <- [{& &1, 17}, {fn _ -> :same end, 1}] do
      {logged, _} =
        Enum.map_reduce(0..86_400_000//5_000, nil, &Throttle.check(&2, state_at.(&1), &1))

      assert Enum.count(logged, & &1) == lines
    end
  end
end
