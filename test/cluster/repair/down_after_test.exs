defmodule NativeGossip.Cluster.Repair.DownAfterTest do
  @moduledoc "The option `down_after`, with ticks that never time out."
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Lan, Mesh, Namespace, Network, Patience}
  alias NativeGossip.Dev.Network.Filter
  alias NativeGossip.Test.Load

  @no_ticks ~w(-kernel net_ticktime 3600)

  # The other tests keep this machine busy, which must not look like a dead host.
  @down_after 4_000

  # No process of normal priority runs meanwhile. With one scheduler, the other tests keep a core.
  @saturate """
  spin = fn spin, until -> if System.os_time(:millisecond) < until, do: spin.(spin, until) end
  :erlang.system_flag(:schedulers_online, 1)
  until = System.os_time(:millisecond) + #{2 * @down_after}
  :timer.apply_after(100, :erlang, :spawn_opt, [fn -> spin.(spin, until) end, [priority: :high]])
  """

  defp pair(network) do
    hosts = Enum.map(1..2, &Lan.host(network, &1))
    [one, other] = beams = Enum.map(hosts, &Lan.room(&1, args: @no_ticks))
    Lan.child(one, down_after: Patience.ms(@down_after))
    Lan.child(other)
    Mesh.await(beams)

    for beam <- beams,
        do:
          Await.until("it knows its peer", fn -> Lan.status(beam).peers end, &(&1.connected == 1))

    Enum.each(beams, &Lan.count_losses/1)
    {hosts, beams}
  end

  defp await_unheard(beam) do
    heard_ms = fn -> hd(Beam.call(beam, NativeGossip, :peers, [:lan])).heard_ms end
    Await.until("its peer wasn't heard for long", heard_ms, &(&1 > 2 * Patience.ms(@down_after)))
  end

  defp signal(beam, name), do: {_, 0} = System.cmd("sh", ["-c", "kill -#{name} #{beam.os_pid}"])

  test "a host that is cut off is disconnected with that reason, and comes back",
       %{network: network} do
    {[_, host], [one, other] = beams} = pair(network)
    Network.split(network, [host])
    Await.until("it is logged", fn -> "#{Lan.lines(one)}" end, &(&1 =~ "no sign of life"))
    assert {Beam.connected(one), Beam.connected(other)} == {[], [one.name]}

    Network.heal(network, [host])
    Mesh.await_answers(beams)
  end

  test "a busy peer whose heartbeats are blocked stays", %{network: network} do
    {[host, _], [one, other]} = pair(network)
    Filter.drop_udp(host, :input, 45_892)

    Beam.call(other, Code, :eval_string, [@saturate])
    await_unheard(one)
    assert Lan.losses(one) == []
  end

  test "a peer without heartbeats stays while it takes data over a slow link",
       %{network: network} do
    {[host, _], [one, other]} = pair(network)

    Namespace.run(
      host.enter,
      ~w(tc qdisc add dev eth0 root tbf rate 2mbit burst 64k latency 100ms)
    )

    Filter.drop_udp(host, :input, 45_892)

    # The question for a sign of life waits behind 10 MB.
    Beam.call(one, Code, :eval_string, [
      "spawn(fn -> for _ <- 1..100, do: " <>
        "send({:nobody, #{inspect(other.name)}}, <<0::800_000>>) end)"
    ])

    Load.await_stuck(one)
    await_unheard(one)
    assert Lan.losses(one) == []
  end

  test "heartbeats on a second network don't keep a dead connection", %{network: network} do
    hosts = Enum.map(1..2, &Lan.host(network, &1, lans: [0, 1]))
    [one, other] = beams = Enum.map(hosts, &Lan.room(&1, args: @no_ticks))
    Enum.each(beams, &Lan.child(&1, down_after: Patience.ms(@down_after)))
    Mesh.await(beams)
    Load.stream(one, other)

    {10, lan, 0, _} =
      Beam.call(one, NativeGossip.Topology.Distribution, :remote_address, [other.name])

    Namespace.ip(hd(hosts).switch.enter, ["link set veth#{lan - 77}-1 nomaster"])
    Mesh.await_answers(beams)
    Load.await_stop(one)
  end

  test "a node that was frozen doesn't blame its peer", %{network: network} do
    {_hosts, [one, other] = beams} = pair(network)
    signal(one, "STOP")
    await_unheard(other)
    signal(one, "CONT")

    Lan.await_heartbeats(one, 3)
    assert Enum.flat_map(beams, &Lan.losses/1) == []
  end

  test "a node that was never heard is left alone", %{network: network} do
    [here, there] = Enum.map(1..2, &Lan.host(network, &1))
    one = here |> Lan.beam(args: @no_ticks) |> Lan.child(down_after: 2_000)
    console = Lan.beam(there, args: @no_ticks)
    assert Beam.call(console, Node, :connect, [one.name])
    Network.split(network, [there])

    Lan.await_heartbeats(one, 12)
    assert Beam.connected(one) == [console.name]
  end
end
