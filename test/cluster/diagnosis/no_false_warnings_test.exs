defmodule NativeGossip.Cluster.Diagnosis.NoFalseWarningsTest do
  @moduledoc "Four nodes with Erlang's defaults and ours."
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Inside, Lan, Mesh, Namespace}
  alias NativeGossip.Dev.Network.Interface

  @config [secret: "the secret of this test", heartbeat_interval: 5_000]

  defp start(host), do: tap(Lan.beam(host), &Lan.join(&1, @config))

  defp stop(beam) do
    assert Lan.lines(beam, :warning) == []
    Beam.call(beam, Inside, :stop_cluster, [])
    Beam.stop(beam)
  end

  # What status, map, doctor and the gauge warn of, on any node.
  defp warnings(beams) do
    views =
      Beam.call_all(beams, NativeGossip, :status, [:lan]) ++
        Beam.call_all(beams, NativeGossip, :map, [:lan]) ++
        Beam.call_all(beams, NativeGossip.Doctor, :run, [[seconds: 1]])

    for(view <- views, %{level: :warning} = finding <- view.findings, do: finding.seen) ++
      Enum.reject(Beam.call_all(beams, Inside, :gauges, []), &(&1.findings == 0))
  end

  defp assert_quiet(beams) do
    Mesh.await(beams)

    # A node that is back is dialled 50 ms before it is answered.
    heard = fn -> Enum.map(beams, &Lan.status(&1).peers.connected) end
    Await.until("all hear each other", heard, &(Enum.uniq(&1) == [length(beams) - 1]))
    assert warnings(beams) ++ Enum.flat_map(beams, &Lan.lines(&1, :warning)) == []
    beams
  end

  test "only a pulled cable causes a warning, and that ends with it", %{network: network} do
    [first, second | _] = hosts = Enum.map(1..4, &Lan.host(network, &1))
    beams = hosts |> Enum.map(&start/1) |> assert_quiet()

    [killed | others] =
      Enum.reduce(hosts, beams, fn host, [oldest | others] ->
        stop(oldest)
        assert_quiet(others ++ [start(host)])
      end)

    Process.unlink(killed.peer)
    Beam.kill(killed)
    assert_quiet(others)

    [surplus | beams] = assert_quiet([start(first) | others])
    stop(surplus)
    assert_quiet(beams)

    cable = &Namespace.ip(second.switch.enter, ["link set #{Interface.port(second)} #{&1}"])
    cable.("down")
    findings = fn -> Beam.call(List.last(beams), NativeGossip, :status, [:lan]).findings end
    Await.until("it is missed", findings, &match?([%{code: :fell_silent}], &1))
    refute hd(findings.()).fix =~ "seeds"
    connected = fn -> Enum.map(beams, &length(Beam.connected(&1))) end
    Await.until("ticks time out", connected, &(&1 == [0, 1, 1]), within: 120_000)
    assert Lan.lines(hd(beams), :warning) != []

    cable.("up")
    state = fn -> {Mesh.full?(Mesh.seen(beams)), warnings(beams)} end
    Await.until("all is clean", state, &(&1 == {true, []}), within: 30_000)
  end
end
