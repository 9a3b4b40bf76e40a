defmodule NativeGossip.Diagnosis.Rules.AdviceTest do
  @moduledoc "Advice is short, fits the node's setup, and keeps the caveat of a risky action."
  use ExUnit.Case, async: true

  alias NativeGossip.{Finding, Options}
  alias NativeGossip.Diagnosis.Rules.Advice
  alias NativeGossip.Options.Child
  alias NativeGossip.Output.Findings.Table
  alias NativeGossip.Topology.Setup

  @secret "the secret of this test"

  @facts %{
    host: "garage",
    address: {10, 0, 0, 6},
    heard_from: {10, 0, 1, 6},
    option: :colour,
    other: :old
  }

  defp setup_of(config) do
    options = Options.validate!(config, :lan)
    setup = Setup.new(options, Options.heartbeat_form(options))
    %{setup | os: :linux, own_name: :app@kitchen, several_topologies?: false}
  end

  defp child(options), do: setup_of(elem(Child.topology(options), 1)[:config])

  defp setups do
    for setup <- [
          setup_of([]),
          setup_of(secret: @secret),
          setup_of(seeds: "10.0.0.6", port: 4000),
          setup_of(multicast_addr: "10.0.0.255"),
          setup_of(multicast_addr: "255.255.255.255"),
          child(secret: nil),
          child(secret: @secret),
          child(secret: @secret, resolve: :any_network),
          child(secret: @secret, seeds: "10.0.0.6", port: 4000)
        ],
        vm <- [
          [name_kind: :short],
          [name_kind: :long, started_by: :release, ports_pinned?: true],
          [dist_family: :inet6, transport: :tls],
          [os: :nt, several_topologies?: true]
        ],
        do: struct!(setup, vm)
  end

  # The facts that lead to each row of the advice. The setups meet its other conditions.
  defp variants do
    for conditions <- [[] | Advice.conditions()], uniq: true do
      for {key, wanted} <- conditions, not is_map_key(%Setup{}, key) do
        {if(key == :error, do: :posix, else: key), example(wanted)}
      end
    end
  end

  defp example({:not, _unwanted}), do: :other
  defp example([first | _]), do: first
  defp example(wanted), do: wanted

  defp fix(code, facts, setup), do: Advice.fix(code, Enum.into(facts, @facts), setup)

  setup_all do
    all =
      for setup <- setups(), code <- Table.codes(:all), facts <- variants(), uniq: true do
        {setup, code, fix(code, facts, setup)}
      end

    %{all: all}
  end

  # `no_seeds` only exists without seeds.
  test "no advice asks for a secret, seeds or resolve that the setup has", %{all: all} do
    asks = [
      secret?: ~r/(give all nodes|set|add) (a|the option) secret|give this node the same one/i,
      seeds?: ~r/(set|use|in) (the option )?seeds|with seeds|mean :seeds/i,
      resolve?: ~r/resolve: true|mean :resolve/,
      any_network?: ~r/:any_network on (all nodes|every topology)/
    ]

    for {has, asking} <- asks do
      {with, without} =
        all
        |> Enum.filter(fn {_setup, code, fix} -> code != :no_seeds and fix =~ asking end)
        |> Enum.split_with(fn {setup, _code, _fix} -> Map.fetch!(setup, has) end)

      assert without != []
      assert Enum.uniq(for {_setup, code, fix} <- with, do: {code, fix}) == []
    end
  end

  test "no advice speaks of what the setup rules out", %{all: all} do
    for {setup, code, fix} <- all do
      if setup.transport == :tls, do: refute(fix =~ ~r/inet6?_tcp/)
      if setup.ports_pinned?, do: refute(fix =~ "inet_dist_listen_min")
      if setup.started_by == :release, do: refute(fix =~ ~r"_build/dev|`mix ")
      if setup.started_by == :mix, do: refute(fix =~ "vm.args")
      if setup.os != :nt, do: refute(fix =~ "Windows")

      if setup.loopback_chosen? and code in [:no_echo, :fell_silent],
        do: refute(fix =~ "firewall")
    end

    refute fix(:alone, [joined_loopback?: true], %Setup{}) =~ "firewall"
  end

  # The map cuts a text at 600 characters.
  test "advice has three sentences at most", %{all: all} do
    for fix <- Enum.uniq(Enum.map(all, &elem(&1, 2))) do
      assert length(String.split(fix, ~r/[.?] /)) <= 3, fix
      assert String.length(fix) <= 300, fix
      refute fix =~ ~r/{\w+}|  |\.$/
    end
  end

  test "advice that changes a shared setting names the safe way or the cost", %{all: all} do
    changes =
      Regex.compile!(
        "start (all nodes|them) with|openssl|trim|all nodes a secret|own cookie|" <>
          "set RELEASE_COOKIE|set an IPv6 group|name each node|output in RELEASE_COOKIE",
        "i"
      )

    risky = for {_setup, _code, fix} <- all, fix =~ changes, uniq: true, do: fix
    assert risky != []
    assert Enum.reject(risky, &(&1 =~ "split")) == []
  end

  test "all advice about a generated cookie says that another one splits the cluster", context do
    wordings = for {_setup, :cookie_generated, fix} <- context.all, uniq: true, do: fix
    assert wordings != []
    assert Enum.reject(wordings, &(&1 =~ ~r/cookie[^.]*\. That change splits a running/i)) == []
  end

  test "advice that opens the UDP port names the TCP ports first, and the real port",
       %{all: all} do
    opening = for {setup, code, fix} <- all, fix =~ ~r/open.*UDP/i, do: {setup, code, fix}
    assert [:no_echo, :hears_nobody, :alone, :seeds] -- Enum.map(opening, &elem(&1, 1)) == []

    for {setup, _code, fix} <- opening,
        do: assert(fix =~ ~r/TCP.* first, then UDP port #{setup.udp_port}/)
  end

  test "advice that opens a port limits it to the cluster's network", %{all: all} do
    opening = for {_, _, fix} <- all, fix =~ ~r/open (th|TCP)|let .*through/i, uniq: true, do: fix

    assert opening != []
    assert Enum.reject(opening, &(&1 =~ "cluster's network")) == []
  end

  test "what a firewall can cause leads to the firewall, before any change of the nodes" do
    for {code, facts} <- [
          name_elsewhere: [fixed_host?: true, heard?: true],
          epmd_filtered: [family: :inet, ipv6?: true],
          port_filtered: [fixed_port?: true, heard?: true],
          seeds: [posix: :econnrefused],
          one_way: []
        ] do
      advice = fix(code, facts, %Setup{seeds?: true, name_kind: :long})
      assert [before, _after] = String.split(advice, "firewall", parts: 2)
      refute before =~ ~r/name|proto_dist|pin|share/i
    end
  end

  test "a node may be alone because the firewall's rules are for another network" do
    for seeds? <- [true, false], do: assert(fix(:alone, [], %Setup{seeds?: seeds?}) =~ "firewall")
  end

  test "a node may be alone because multicast is dropped, even within its subnet" do
    for facts <- [[], [unused: ["eth1"]], [blocked: ["eth1"]]], os <- [:linux, :nt] do
      advice = &fix(:alone, facts, %{setup_of(&1) | os: os})
      assert advice.([]) =~ ~r/Wi-Fi.*drop multicast.*seeds.*broadcast_fallback/

      for config <- [[broadcast_fallback: true], [multicast_addr: "ff02::4747"]] do
        assert advice.(config) =~ ~r/Wi-Fi.*drop multicast.*seeds/
        refute advice.(config) =~ "broadcast_fallback"
      end
    end
  end

  test "a node that sends to 255.255.255.255 may be alone because of its route" do
    advice = &fix(:alone, [], setup_of(multicast_addr: &1))
    assert advice.("255.255.255.255") =~ ~r/one route.*subnet's broadcast address/
    refute advice.("10.0.0.255") =~ ~r/route|drop multicast/
  end

  test "a repair of global may be waiting for a node at its process limit" do
    assert fix(:global_stuck, [silent: false], %Setup{}) =~ ~r/CPU.*process limit/
  end

  test "if nothing else explains why global waits, a restart is the last resort" do
    assert fix(:global_stuck, [silent: false], %Setup{}) =~
             ~r/name conflict.*last resort, restart/
  end

  test "the other node may be ending a connection on purpose" do
    assert fix(:unstable, [], %Setup{}) =~ ~r"other node.*Node.disconnect/1"
  end

  test "a full port table leads to its flag, wherever the peer is" do
    for code <- [:host_unreachable, :name_elsewhere, :name_loopback],
        facts <- [[], [heard?: true], [same_host?: true, loopback_peer?: false]] do
      advice = fix(code, [reason: :system_limit] ++ facts, %Setup{})
      assert advice =~ "+Q"
      refute advice =~ "firewall"
    end
  end

  test "the docs show the whole advice that a node without options gets when it is alone" do
    advice = fix(:alone, [], setup_of([]))
    assert advice =~ "seeds"
    assert Table.markdown(:network) =~ advice
  end

  test "a filtered port may be one from a heartbeat, so IPv4 isn't known to work" do
    facts = [heard?: true, family: :inet, ipv6?: true]
    assert fix(:port_filtered, facts, %Setup{}) =~ "-proto_dist inet6_tcp"
  end

  test "an unusual port of epmd is named as the setting that it comes from" do
    for code <- [:epmd_refused, :epmd_filtered, :epmd_silent, :name_unregistered],
        facts <- [[], [heard?: true], [resolver: :erl_epmd]] do
      assert fix(code, [epmd_port: 4400] ++ facts, %Setup{}) =~ "ERL_EPMD_PORT=4400"

      assert fix(code, [epmd_port: 4400] ++ facts, %Setup{}) =~ "-epmd_module" ==
               (facts[:resolver] != nil)

      refute fix(code, [epmd_port: 4369] ++ facts, %Setup{}) =~ "ERL_EPMD_PORT"
    end
  end

  test "a closed port may be one that is published under another number" do
    for code <- [:port_refused, :port_filtered] do
      assert fix(code, [heard?: true], %Setup{ports_pinned?: true}) =~ "must keep its number"
    end
  end

  test "a seed may be out of date, so its address comes before the firewall" do
    for code <- [:seeds, :seeds_silent],
        do: assert(fix(code, [], %Setup{}) =~ ~r/address.*firewall/)
  end

  test "a missing secret is to be read when the release starts" do
    assert fix(:secret_nil, [], %Setup{}) =~ "config/runtime.exs"
  end

  test "where two nodes differ, the advice says which one to change", %{all: all} do
    codes = ~w(undecryptable signature cluster cookie name_form name_forms tls_here tls_there)a

    for {_setup, code, fix} <- all,
        code in codes,
        do: assert(fix =~ "Only change the node that is left out")
  end

  test "advice that makes two nodes agree allows for another cluster", %{all: all} do
    agreeing =
      ~r/same (secret|cookie|cluster|kind|one|-erl)|node's secret|both nodes|allow\/1|PORT=/

    # `local_only` is about no other node.
    for {_setup, code, fix} <- all, code != :local_only, code == :family or fix =~ agreeing do
      assert fix =~ ~r/belongs? to|of this cluster/
    end

    # These nodes accept each other's heartbeats, so they keep dialling.
    dialling = ~w(cookie name_form tls_here tls_there tls_both not_allowed not_allowed_here)a

    for {_setup, code, fix} <- all, code in dialling do
      assert fix =~ ~r/belongs? to.*keep two clusters apart.*port/
    end
  end

  test "the advice for a stray key is to remove it" do
    setup = setup_of(secret: @secret)

    for config <- [[cookie: :other], [colour: :blue], [gossip_secret: "x"]] do
      config = [secret: @secret] ++ config

      [{:option_warning, facts}] =
        Options.Checks.warnings(Options.validate!(config, :lan), config)

      assert fix(:unknown_option, facts, setup) =~ ~r/^Remove it/
      refute fix(:unknown_option, facts, setup) =~ ~r/topology|rounds|split/
    end
  end

  test "a topology that is pasted into the child is to be unpacked, at a cost" do
    config = [lan: [strategy: NativeGossip.Strategy, config: [secret: @secret]]]
    [{:option_warning, facts}] = Options.Checks.warnings(Options.validate!(config, :lan), config)
    assert fix(:unknown_option, facts, %Setup{}) =~ ~r/inside its config.*split/
  end

  test "a new name is of the kind that the node has" do
    for {code, facts} <- [twin: [], name_loopback: [fixed_host?: true, heard?: true]] do
      advice = &fix(code, facts, %Setup{loopback_name?: true, name_kind: &1})
      assert advice.(:long) =~ "host's address"
      refute advice.(:long) =~ "host's name"
      assert advice.(:short) =~ "host's name"
      refute advice.(:short) =~ "address"
    end
  end

  test "whitespace in a secret is first compared with the other nodes" do
    assert fix(:secret_padded, [], %Setup{}) =~
             ~r/^Check whether the other nodes have that whitespace too/
  end

  test "the loopback is only advised outside development, and with its cost" do
    advice = &fix(:local_only, [expected: &1], child(secret: nil))
    refute advice.(true) =~ "multicast_if"
    assert advice.(false) =~ ~r/multicast_if.*keeps other hosts out/
  end

  test "macOS and Windows get their own advice" do
    for {os, code, error, advice} <- [
          {:darwin, :send_by, [code: 65], "Local Network"},
          {:darwin, :send_to, [posix: :ehostunreach], "Local Network"},
          {:nt, :socket, [code: 10_013], "Cluster.Strategy.Gossip"},
          {:nt, :socket, [code: 10_048], "Cluster.Strategy.Gossip"},
          {:nt, :alone, [], "Windows firewall"},
          {:nt, :alone, [blocked: ["Wi-Fi"]], "Windows firewall"}
        ] do
      assert fix(code, error, %Setup{os: os}) =~ advice
      refute fix(code, error, %Setup{os: :linux}) =~ advice
    end
  end

  test "a seed's own port is the one to open" do
    fault = %{
      fault: :seeds,
      failing: 1,
      of: 1,
      some: [{{10, 0, 0, 6}, 4001}],
      code: 113,
      text: "no"
    }

    assert NativeGossip.Events.sentence(:fault_raised, fault) =~ "UDP port 4001"
  end

  test "the manual's rarer checks stand under real codes, each once" do
    codes =
      for [_, cell] <- Regex.scan(~r/^\| (`[^|]+`) \|/m, File.read!("docs/troubleshooting.md")),
          [_, code] <- Regex.scan(~r/`(\w+)`/, cell),
          do: code

    assert "alone" in codes
    assert codes -- Enum.map(Table.codes(:all), &Atom.to_string/1) == []
  end

  test "the label and the patterns are part of what was seen" do
    setup = setup_of(cluster: "blue", allow: "a*")
    assert Finding.new(:cluster, [source: {10, 0, 0, 6}], setup).seen =~ ~s("blue")
    assert Finding.new(:filtered, [source: {10, 0, 0, 6}], setup).seen =~ ~s("a*")
  end
end
