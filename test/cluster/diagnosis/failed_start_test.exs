defmodule NativeGossip.Cluster.Diagnosis.FailedStartTest do
  @moduledoc """
  Before `Await` fails a start, it logs what a running node would only say later, or as an info.
  """
  use NativeGossip.Test.LanCase, skip: NativeGossip.Test.Requirement.refusing_filter()

  alias NativeGossip.Dev.{Await, Beam, Inside, Lan, Mesh}
  alias NativeGossip.Dev.Network.Filter
  alias NativeGossip.Test.NameServer

  @moduletag :tmp_dir

  @seeds ["10.77.0.1", "10.77.0.2"]

  setup %{network: network} do
    [here, there] = hosts = Enum.map(1..2, &Lan.host(network, &1))
    Enum.each(hosts, &Filter.only_unicast/1)
    %{here: here, there: there}
  end

  defp start(host, options), do: Lan.child(Lan.room(host), options)

  defp await_child(beam, options) do
    options = Keyword.merge([nodes: 1, timeout: 0, on_timeout: :fail], options)
    Beam.call(beam, NativeGossip.Await, :start_link, [options])
  end

  # On a busy machine, the time for an explanation may run out. So this fails the start until the
  # last warnings match.
  defp await_cause(beam, pattern, options \\ []) do
    fail = fn ->
      assert {:error, {:cluster_incomplete, _seen}} = await_child(beam, options)
      beam |> Lan.lines(:warning) |> Enum.join("\n") |> String.split("start fails") |> List.last()
    end

    Await.until("the cause is logged", fail, &(&1 =~ pattern))
  end

  test "silent seeds are named before their warning is due, also beside a fault of multicast",
       %{here: here, there: there} do
    for host <- [here, there], do: Filter.drop_udp(host, :input, 45_892)
    beam = start(here, seeds: @seeds, heartbeat_interval: 200)
    await_cause(beam, ~r/\[seeds_silent\] .* 10.77.0.2:45892. Check the address.*firewall/)

    Await.until("it misses its echo", fn -> Lan.warnings(beam) end, &(:no_echo in &1))
    await_cause(beam, "[seeds_silent]")
  end

  test "a seed without a node is named with its error", %{here: here} do
    await_cause(start(here, seeds: @seeds), ~r/\[seeds\] .*10.77.0.2:45892: Connection refused/)
  end

  test "without multicast, seeds are advised, whatever else is wrong with the options", context do
    await_cause(start(context.here, secret: "short"), ~r/\[alone\] .*set the option seeds/)
  end

  test "a name says whether it is unknown, unanswered, or only this host's", context do
    zone = %{{"mute.test", :a} => :silent, {"own.test", :a} => [{10, 77, 0, 1}]}
    {_server, host} = NameServer.start(context.here, context.tmp_dir, zone)

    for {name, cause} <- [
          {"gone.test.", ~r/\[seed_unresolved\] .*gone.test.*unknown.*check its spelling/},
          {"mute.test.", ~r/\[seed_unresolved\] .*mute.test.*no name server/},
          {"own.test.", ~r/\[alone\] .*only leads to this node.*podManagementPolicy/}
        ] do
      beam = start(host, seeds: name)
      await_cause(beam, cause)
      Beam.stop(beam)
    end
  end

  test "a peer that is heard behind a firewall is probed, unless probes are off", context do
    %{here: here, there: there} = context
    Filter.block_tcp(here, there)

    # Its dial outlasts the test, so no probe after a failed dial can find the cause first.
    probing = here |> Lan.room(args: ~w(-kernel net_setuptime 120)) |> Lan.child(seeds: @seeds)
    quiet = start(there, seeds: @seeds, probe: false)

    await_cause(probing, ~r/\[port_filtered\] no connection to :app@room2.*within 0.3 s/)
    refute await_cause(quiet, ~r/nodes heard: :app@room1 \(not connected\)/) =~ "port_filtered"
  end

  test "a wrong secret comes before the seeds", %{here: here, there: there} do
    start(there, seeds: @seeds, secret: "another secret of this test")
    await_cause(start(here, seeds: @seeds), "[undecryptable]")
  end

  test "a stranger's packets don't hide a silent seed", %{here: here, there: there} = context do
    Filter.drop_udp(there, :input, 45_892)
    stranger = Lan.host(context.network, 3)
    start(stranger, seeds: here.address, secret: "another secret of this test")
    await_cause(start(here, seeds: @seeds), ~r/\[undecryptable\].*\n\[seeds_silent\]/)
  end

  test "a fault of multicast doesn't hide that the seed is this host", %{here: here} do
    Filter.drop_udp(here, :input, 45_892)
    beam = start(here, seeds: here.address, heartbeat_interval: 200)
    Await.until("it misses its echo", fn -> Lan.warnings(beam) end, &(:no_echo in &1))
    await_cause(beam, "only leads to this node")
  end

  test "a peer's name that no name server answers for is named", context do
    zone =
      for name <- ~w(room2 room2.test),
          type <- [:a, :aaaa],
          into: %{},
          do: {{name, type}, :silent}

    {_server, here} = NameServer.start(context.here, context.tmp_dir, zone)
    [beam, _other] = Enum.map([here, context.there], &start(&1, seeds: @seeds, resolve: false))
    await_cause(beam, "[name_unresolved]", timeout: 200)
  end

  test "if nothing is known, the log has the peers and the seeds", context do
    spare = Lan.host(context.network, 3)
    Filter.drop_udp(spare, :input, 45_892)
    options = [seeds: @seeds ++ [spare.address], secret: "short"]
    [beam, _other] = beams = Enum.map([context.here, context.there], &start(&1, options))
    Mesh.await(beams)

    unknown = ~r/:app@room2 \(connected\).*10.77.0.3: not heard\nno cause is known/
    assert await_cause(beam, unknown, nodes: 2) =~ "counts the other nodes"
    refute await_cause(beam, unknown, nodes: 3) =~ "counts the other nodes"
  end

  test "a start that continues logs no cause, and nodes that arrive meanwhile get no blame", %{
    here: here
  } do
    beam = start(here, [])
    assert await_child(beam, on_timeout: :continue) == :ignore
    assert await_child(beam, nodes: 0) == :ignore
    assert ["waited " <> _] = Lan.lines(beam, :warning)

    :ok = Beam.call(beam, NativeGossip.Diagnosis.FailedStart, :log, [:lan, 0, _awaited = 0])
    assert [_waited, advice] = Lan.lines(beam, :warning)
    assert advice =~ "Raise the timeout"
  end

  test "a topology that doesn't run is the cause, and one that hangs still lets the start fail",
       %{here: here} do
    beam = Lan.room(here)
    await_cause(beam, ~r/\[no_topology\] .*before Await/)

    Lan.child(beam)
    [entry] = Beam.call(beam, NativeGossip.Topology.Directory, :all, [])
    loop = Beam.call(beam, NativeGossip.Topology.Entry, :process, [entry, :loop])
    :ok = Beam.call(beam, :sys, :suspend, [loop, :infinity])
    await_cause(beam, "the topology didn't answer")
    :ok = Beam.call(beam, :sys, :resume, [loop])
  end

  test "the map of a lone node says why it is alone, as its status does", %{here: here} do
    beam = Lan.room(here)

    for options <- [[secret: nil], [secret: "the secret of this test "], [seeds: here.address]] do
      Lan.child(beam, options)
      map = Beam.call(beam, NativeGossip, :map, [:lan])
      assert [_ | _] = findings = Enum.map(Lan.status(beam).findings, &to_string/1)
      assert Enum.map(map.findings, & &1.sentence) == findings
      refute "#{map}" =~ "Nothing wrong"
      Beam.call(beam, Inside, :stop_application, [])
    end
  end

  test "the map doesn't blame options with which the node has met a peer", context do
    options = [seeds: @seeds, secret: "the secret of this test "]
    [beam, other] = beams = Enum.map([context.here, context.there], &start(&1, options))
    Mesh.await(beams)
    states = fn -> Enum.map(Beam.call(beam, NativeGossip, :peers, [:lan]), & &1.state) end
    Await.until("it has heard the peer", states, &(&1 == [:connected]))
    Beam.stop(other)

    draw = fn -> Beam.call(beam, NativeGossip, :map, [:lan]) end
    gone? = fn map -> Enum.any?(map.nodes, &(&1.status == :gone)) end
    map = Await.until("the peer is gone", draw, gone?)
    refute :secret_padded in Enum.map(map.findings, & &1.code)
  end
end
