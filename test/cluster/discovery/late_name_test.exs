defmodule NativeGossip.Cluster.Discovery.LateNameTest do
  @moduledoc """
  The name that `Node.start/1` gives a running BEAM reaches
  the loop inside its NIF.
  """
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Lan, Mesh}
  alias NativeGossip.Dev.Network.Filter

  test "a node without a name sends nothing, warns once, and joins when it gets one",
       %{network: network} do
    [early] = Lan.beams(network, [1])
    late_host = Lan.host(network, 2)
    late = Lan.beam(late_host, name: nil)
    Lan.join(late, heartbeat_interval: 50)
    Lan.join(early, heartbeat_interval: 50)

    # It has had the time in which the other one sent forty: so its silence is no delay.
    Await.until(
      "the nameless node hears",
      fn -> Lan.counters(late) end,
      &(&1.received >= 40)
    )

    assert %{sent: 0, announced: 0} = Lan.counters(late)
    assert %{accepted: 0, name: 0, malformed: 0} = Lan.counters(early)
    Await.until("it says that it is not alive", fn -> reports(late) end, &match?([_], &1))

    name = String.to_atom(Lan.full_name(late_host, "n2"))
    assert {:ok, _} = Beam.call(late, Node, :start, [name])

    Mesh.await([early, late])
    assert [_] = reports(late)
  end

  for {family, options} <- [inet: [], inet6: [multicast_addr: "ff02::4747"]] do
    test "a VM without a name only takes a seed's packets once it has one, with #{family}", %{
      network: network
    } do
      [here, there] = hosts = Enum.map(1..2, &Lan.host(network, &1, family: unquote(family)))
      Enum.each(hosts, &Filter.only_unicast/1)
      options = [seeds: [here.address], heartbeat_interval: 200] ++ unquote(options)

      await_peer =
        &Await.until("it hears", fn -> heard(&1) end, fn names ->
          "n2@#{there.address}" in names
        end)

      # The socket that was bound last would get the packets.
      server = here |> Lan.beam() |> Lan.child(options)
      Lan.await_heartbeats(server, 1)
      task = here |> Lan.beam(name: nil) |> Lan.child(options)
      Await.until("the task hears the group", fn -> heard(task) end, &(&1 == ["#{server.name}"]))
      there |> Lan.beam() |> Lan.child(options)
      await_peer.(server)

      Beam.stop(server)
      {:ok, _} = Beam.call(task, Node, :start, [String.to_atom(Lan.full_name(here, "task"))])
      await_peer.(task)
    end
  end

  defp heard(beam), do: Enum.map(Beam.call(beam, NativeGossip, :peers, [:lan]), & &1.name)

  defp reports(beam) do
    for {:warning, "[libcluster:lan]" <> _ = line} <- Beam.logs(beam), line =~ "alive", do: line
  end
end
