defmodule NativeGossip.Cluster.Application.LeavingTest do
  @moduledoc "The manual's way to leave a cluster without stopping."
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Beam, Lan, Mesh}
  alias NativeGossip.Test.{Global, Manual}

  defp start(host),
    do: host |> Lan.beam(args: Lan.resolve_flag()) |> Lan.child(heartbeat_interval: 200)

  setup %{network: network} do
    hosts = for n <- 1..3, do: Lan.host(network, n)
    [leaver | others] = beams = Enum.map(hosts, &start/1)
    Global.await_sync(beams)
    Enum.each(others, &Lan.count_losses/1)

    Beam.call(leaver, Code, :eval_string, [
      Manual.block("docs/changing.md", "leave the cluster")
    ])

    Mesh.await(others)
    %{host: hd(hosts), leaver: leaver, others: others}
  end

  test "the others keep their connection, and the node stays out until it restarts", context do
    %{host: host, leaver: leaver, others: others} = context
    Lan.await_heartbeats(hd(others), 30)
    assert Beam.connected(leaver) == []

    Beam.stop(leaver)
    Global.await_sync([start(host) | others])
    assert Enum.map(others, &Lan.losses/1) == [[leaver.name], [leaver.name]]
  end

  test "a message connects it again", %{leaver: leaver, others: [other | _]} do
    Lan.await_heartbeats(other, 10)
    assert Beam.call(other, :erpc, :call, [leaver.name, Node, :self, []]) == leaver.name
  end
end
