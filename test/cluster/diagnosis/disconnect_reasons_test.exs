defmodule NativeGossip.Cluster.Diagnosis.DisconnectReasonsTest do
  # A stop only waits 80 ms for its goodbye, so the other tests of clusters pause meanwhile.
  use NativeGossip.Test.LanCase, async: false

  alias NativeGossip.Dev.{Await, Beam, Inside, Lan, Mesh, Network}

  @ticks [args: ~w(-kernel net_ticktime 8)]

  # Connects a new node, ends it with `ending`, and returns the reason that the log gives.
  defp reason(one, host, config, ending) do
    other = Lan.beam(host, @ticks)
    name = inspect(other.name)
    lines = fn -> Enum.filter(Lan.lines(one, :info), &(&1 =~ name)) end
    Lan.join(other, config)
    Mesh.await([one, other])
    Await.until("it is connected", lines, &(&1 != []))

    ending.(other, host)

    assert [connected, gone] = Await.until("it is gone", lines, &(length(&1) > 1))
    assert connected == "connected to #{name}"
    assert ["", reason] = String.split(gone, "disconnected from #{name}: ")
    reason
  end

  defp stop(beam, _host) do
    Beam.call(beam, Inside, :stop_cluster, [])
    Beam.crash(beam)
  end

  for config <- [[], [secret: "the secret of this test"]] do
    test "the log says once why a node is gone, with #{inspect(config)}", %{network: network} do
      one = Lan.beam(Lan.host(network, 1), @ticks)
      Lan.join(one, unquote(config))
      reason = &reason(one, Lan.host(network, &1), unquote(config), &2)

      assert reason.(2, &stop/2) == "it left"
      assert reason.(3, fn beam, _host -> Beam.crash(beam) end) == "the connection closed"
      assert reason.(4, fn _beam, host -> Network.split(network, [host]) end) == "ticks timed out"
      assert Lan.lines(one, :warning) == []
    end
  end
end
