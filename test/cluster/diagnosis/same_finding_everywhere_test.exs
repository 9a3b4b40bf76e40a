defmodule NativeGossip.Cluster.Diagnosis.SameFindingEverywhereTest.Assertions do
  @moduledoc """
  For a fault between real hosts, log, status, doctor and map give the same code and the same
  sentence.
  """
  import ExUnit.Assertions

  alias NativeGossip.Dev.{Await, Beam}
  alias NativeGossip.{Doctor, Finding}
  alias NativeGossip.Dev.Lan

  def assert_same_finding(beam, code) do
    logged = fn -> Enum.find(Lan.lines(beam), &String.starts_with?(&1, "[#{code}] ")) end
    line = Await.until("#{code} is logged", logged, & &1, within: 120_000)

    for view <- [
          Beam.call(beam, NativeGossip, :status, [:lan]),
          Beam.call(beam, NativeGossip, :map, [:lan]),
          Beam.call(beam, Doctor, :run, [[seconds: 1]])
        ] do
      assert Enum.map(view.findings, &{&1.code, Finding.sentence(&1)}) == [{code, line}]
      assert to_string(view) =~ line
    end
  end
end

defmodule NativeGossip.Cluster.Diagnosis.SameFindingEverywhereTest do
  use NativeGossip.Test.LanCase, skip: NativeGossip.Test.Requirement.refusing_filter()

  import NativeGossip.Cluster.Diagnosis.SameFindingEverywhereTest.Assertions

  alias NativeGossip.Dev.{Await, Beam, Lan, Mesh}
  alias NativeGossip.Dev.Network.Filter
  alias NativeGossip.Test.{Clock, Requirement}

  @secret "the secret of this test"

  setup %{network: network} do
    [here, there] = Enum.map(1..2, &Lan.host(network, &1))
    %{here: here, there: there, one: Lan.beam(here)}
  end

  test "all views name a closed distribution port", %{here: here, there: there, one: one} do
    other = Lan.beam(there, args: ~w(-kernel inet_dist_listen_min 9100))
    Filter.guard_port(there, 9100, "reject with tcp reset")
    Filter.refuse_connections(here)
    Enum.each([one, other], &Lan.join(&1, []))
    assert_same_finding(one, :port_refused)
  end

  test "all views name different cookies, until they are corrected", %{there: there, one: one} do
    other = Lan.beam(there, cookie: :another)
    Enum.each([one, other], &Lan.join(&1, []))
    assert_same_finding(one, :cookie)
    assert ["[cookie] " <> _] = Lan.lines(one, :warning)

    Beam.call(other, Node, :set_cookie, [Beam.call(one, Node, :get_cookie, [])])
    Mesh.await([one, other])
    assert Beam.call(one, NativeGossip.Doctor, :run, [[seconds: 1]]).findings == []
    assert Beam.call(one, NativeGossip, :status, [:lan]).findings == []
  end

  test "all views name different secrets", %{there: there, one: one} do
    Lan.join(one, secret: @secret)
    Lan.join(Lan.beam(there), secret: "another " <> @secret)
    assert_same_finding(one, :undecryptable)
  end

  test "all views name a host name with the wrong address",
       %{here: here, there: there, one: one} = context do
    other = Lan.beam(%{there | address: Lan.host(context.network, 3).address})
    Filter.refuse_connections(here)
    Enum.each([one, other], &Lan.join(&1, []))
    assert_same_finding(one, :name_elsewhere)
  end

  test "all views name a firewall that drops UDP", %{here: here, one: one} do
    Filter.drop_udp(here, :input, 45_892)
    Lan.join(one, [])
    assert_same_finding(one, :no_echo)
  end

  @tag :tmp_dir
  @tag skip: Requirement.netns() || Requirement.refusing_filter() || Requirement.faketime()
  test "a wrong clock is found by a doctor outside the cluster too", context do
    other = Lan.beam(context.there, env: Clock.env(Clock.new(context.tmp_dir, "-780")))
    Enum.each([context.one, other], &Lan.join(&1, secret: @secret))

    [line | _] =
      Await.until("it is logged", fn -> Lan.lines(context.one, :warning) end, &(&1 != []))

    report = Lan.doctor(Lan.beam(context.here, name: nil), config: [secret: @secret])
    assert Enum.map(report.findings, &{&1.code, "#{&1}"}) == [clock: line]
  end
end

defmodule NativeGossip.Cluster.Diagnosis.SameFindingEverywhereTest.Timeouts do
  @moduledoc "These wait for Erlang's timeouts, so they run alongside the others."
  use NativeGossip.Test.LanCase, skip: NativeGossip.Test.Requirement.refusing_filter()

  import NativeGossip.Cluster.Diagnosis.SameFindingEverywhereTest.Assertions

  alias NativeGossip.Dev.{Await, Beam, Lan, Mesh}
  alias NativeGossip.Dev.Network.Filter

  test "all views name an epmd that doesn't answer", %{network: network} do
    hosts = Enum.map(1..2, &Lan.host(network, &1))
    [one, _] = beams = Enum.map(hosts, &Lan.beam/1)
    Enum.each(hosts, &Filter.guard_port(&1, 4369, "drop"))
    Enum.each(beams, &Lan.join(&1, []))
    assert_same_finding(one, :epmd_filtered)
  end

  test "two nodes that a firewall separates name the port, until they connect", %{
    network: network
  } do
    [first, second, _] = hosts = Enum.map(1..3, &Lan.host(network, &1))
    [one, other, _] = beams = Enum.map(hosts, &Lan.beam(&1, args: ~w(-kernel net_ticktime 8)))
    Enum.each(beams, &Lan.join(&1, []))
    Mesh.await(beams)
    Filter.block_tcp(first, second)

    codes =
      &for(finding <- Beam.call(&1, NativeGossip, :status, [:lan]).findings, do: finding.code)

    for beam <- [one, other] do
      Await.until("the port is named", fn -> codes.(beam) end, &(&1 == [:epmd_filtered]),
        within: 120_000
      )

      refute Enum.any?(Lan.lines(beam), &(&1 =~ "[kept_apart]"))
    end

    Filter.clear(first)
    Mesh.await(beams)

    Await.until("all are clean", fn -> Enum.flat_map(beams, codes) end, &(&1 == []),
      within: 90_000
    )
  end
end

defmodule NativeGossip.Cluster.Diagnosis.SameFindingEverywhereTest.Pair do
  use NativeGossip.Test.LanCase, skip: NativeGossip.Test.Requirement.refusing_filter()

  alias NativeGossip.Dev.{Await, Lan}
  alias NativeGossip.Dev.Network.Filter

  # In each round, `global` may cut only one of the pair. The other nodes lose a connection every
  # time.
  test "if two nodes don't even hear each other, the others name that pair, once", context do
    [first, second | _] = hosts = Enum.map(1..4, &Lan.host(context.network, &1))
    Filter.block_tcp(first, second)
    Filter.drop_udp_of(first, second, 45_892)
    Filter.drop_udp_of(second, first, 45_892)
    beams = Enum.map(hosts, &Lan.beam(&1, args: ~w(-kernel net_setuptime 3)))
    Enum.each(beams, &Lan.child(&1, heartbeat_interval: 500))

    for beam <- Enum.drop(beams, 2) do
      findings = fn -> Enum.map(Lan.status(beam).findings, &{&1.code, &1.nodes}) end
      named? = &(&1 == [kept_apart: ["n1@10.77.0.1", "n2@10.77.0.2"]])
      Await.until("#{beam.name} names the pair", findings, named?, within: 120_000)
    end
  end
end
