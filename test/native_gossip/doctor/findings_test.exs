defmodule NativeGossip.Doctor.FindingsTest do
  use ExUnit.Case, async: true

  alias NativeGossip.Doctor.Findings
  alias NativeGossip.Finding
  alias NativeGossip.Topology.Setup

  @local_peer %{name: "b@host", address: {127, 0, 0, 1}, shared_ms: nil}
  @eth0 %{name: "eth0", index: 2, address: {10, 0, 0, 5}, echo: :heard, multicast?: true}

  @status %{
    node: :a@host,
    findings: [],
    socket: %{target: {{233, 252, 1, 32}, 45_892}},
    counters: %{cluster: 0},
    memberships: [],
    seeds: []
  }

  # The findings and the notes, by default for a doctor in a node with a peer on its host.
  defp examine(changes, status) do
    facts = %{
      status: status,
      ours: status.node,
      setup: %Setup{},
      options: %{warn_interfaces: false},
      disabled?: false,
      guessed?: false,
      interfaces: [@eth0],
      nodes: [@local_peer],
      consoles: [],
      probes: [],
      to: nil
    }

    Findings.of(Enum.into(changes, facts))
  end

  defp codes(changes, findings_of_status \\ []) do
    {findings, notes} = examine(changes, %{@status | findings: findings_of_status})
    {Enum.map(findings, & &1.code), Enum.map(notes, & &1.code)}
  end

  test "the status's finding about a node that looks like a console stays" do
    for code <- [:name_unregistered, :not_connected] do
      finding = %Finding{code: code, level: :warning, nodes: ["c@host"], seen: "", fix: ""}

      assert codes([consoles: ["c@host"]], [finding]) == {[], [code]}
      assert codes([consoles: ["c@host"], nodes: []], [finding]) == {[:alone], [code]}
    end
  end

  test "a tunnel is only a note if the node has a peer, and multicast on another interface" do
    tunnel = %{@eth0 | name: "wg0", address: {10, 9, 0, 5}, multicast?: false}
    loopback = %{@eth0 | name: "lo", address: {127, 0, 0, 1}}

    assert codes(interfaces: [tunnel, @eth0]) == {[], [:no_multicast]}
    assert codes(interfaces: [tunnel, @eth0], nodes: []) == {[:no_multicast], []}

    for others <- [[], [loopback], [%{@eth0 | echo: :unheard}]],
        do: assert(codes(interfaces: [tunnel | others]) == {[:no_multicast], []})
  end

  test "outside a node, the doctor's own test shows a lone host's blocked interfaces" do
    echoes = [eth0: :unheard, vpn0: :heard, wlan0: {:unsent, :eperm}]
    interfaces = for {name, echo} <- echoes, do: %{@eth0 | name: "#{name}", echo: echo}
    outside = &examine([interfaces: interfaces, nodes: &1], %{@status | node: nil})

    assert {[%{code: :alone, fix: fix}], []} = outside.([@local_peer])
    assert fix =~ "fails on eth0, wlan0:"
    assert outside.([@local_peer, %{@local_peer | address: {192, 0, 2, 7}}]) == {[], []}
  end

  test "outside a node, nodes on this host don't test a cluster that uses seeds" do
    status = %{@status | node: nil, seeds: [%{addresses: [{192, 0, 2, 7}]}]}
    local = [@local_peer, %{@local_peer | name: "c@host"}]

    assert {[], [%{code: :alone}]} = examine([nodes: local], status)
    assert examine([nodes: [%{@local_peer | address: {192, 0, 2, 7}}]], status) == {[], []}
  end

  test "outside a node, silence doesn't fail a cluster that may meet by the fallback" do
    options = %{warn_interfaces: false, fallback?: true}
    outside = &examine([options: options] ++ &1, %{@status | node: nil})

    assert {[], [%{code: :alone, fix: "Check that another node runs" <> _}]} = outside.([])

    assert {[], [%{code: :no_echo}, %{code: :alone}]} =
             outside.(interfaces: [%{@eth0 | echo: :unheard}])

    assert outside.(nodes: [%{@local_peer | address: {192, 0, 2, 7}}]) == {[], []}
    assert codes(options: options, nodes: []) == {[:alone], []}
  end

  test "inside a node, the status shows a lone host's blocked interfaces" do
    status = %{@status | memberships: [Map.put(@eth0, :faults, [%{fault: :no_echo}])]}
    changes = [interfaces: [%{@eth0 | echo: :untested}], nodes: []]

    assert {[%{code: :alone, fix: fix}], []} = examine(changes, status)
    assert fix =~ "fails on eth0:"
  end
end
