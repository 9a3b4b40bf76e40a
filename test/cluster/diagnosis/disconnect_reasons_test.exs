defmodule NativeGossip.Cluster.Diagnosis.DisconnectReasonsTest do
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Inside, Lan, Mesh, Network}

  for config <- [[], [secret: "the secret of this test"]] do
    test "the log says once why a node is gone, with #{inspect(config)}", %{network: network} do
      ticks = [args: ~w(-kernel net_ticktime 8)]
      one = Lan.beam(Lan.host(network, 1), ticks)
      Lan.join(one, unquote(config))

      for {number, reason} <- [
            {2, "it left"},
            {3, "the connection closed"},
            {4, "ticks timed out"}
          ] do
        host = Lan.host(network, number)
        other = Lan.beam(host, ticks)
        name = inspect(other.name)
        lines = fn -> Enum.filter(Lan.lines(one, :info), &(&1 =~ name)) end
        Lan.join(other, unquote(config))
        Mesh.await([one, other])
        Await.until("it is connected", lines, &(&1 != []))

        if reason == "it left", do: Beam.call(other, Inside, :stop_cluster, [])

        if reason == "ticks timed out",
          do: Network.split(network, [host]),
          else: Beam.crash(other)

        assert Await.until("it is gone", lines, &(length(&1) > 1)) ==
                 ["connected to #{name}", "disconnected from #{name}: #{reason}"]
      end

      assert Lan.lines(one, :warning) == []
    end
  end
end
