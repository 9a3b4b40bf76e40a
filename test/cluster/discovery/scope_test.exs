defmodule NativeGossip.Cluster.Discovery.ScopeTest do
  @moduledoc "Discovery reaches as far as the config and the routes say, and no further."
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Lan, Mesh, Namespace}
  alias NativeGossip.Test.{AllClear, Requirement}

  setup %{network: network} do
    [here, there] = Enum.map(1..2, &Lan.host(network, &1))
    %{here: here, there: there, one: Lan.beam(here)}
  end

  defp await_count(beam, counter, count),
    do: Await.until("#{count} #{counter}", fn -> Lan.counters(beam) end, &(&1[counter] >= count))

  defp routed(host) do
    address = "10.99.0.#{host.number}"

    Namespace.ip(host.enter, [
      "address flush dev eth0",
      "address add #{address}/32 dev lo",
      "route add default dev eth0 src #{address}"
    ])

    %{host | address: address}
  end

  @tag skip: Requirement.netns() || Requirement.linux_sockets()
  test "a route to the loopback keeps it on the host", %{here: here, one: one} do
    Namespace.ip(here.enter, ["route add 233.0.0.0/8 dev lo"])
    Lan.join(one, [])
    assert [%{name: "lo"}] = Beam.call(one, NativeGossip, :status, [:lan]).memberships
  end

  test "on the loopback, other hosts are ignored", %{here: here, there: there, one: one} do
    other = Lan.beam(there)
    Lan.join(one, multicast_if: "lo")
    Lan.join(other, seeds: [here.address, here.broadcast])
    await_count(other, :sent, 10)
    assert Beam.call(one, NativeGossip, :peers, [:lan]) == []
  end

  test "routed hosts whose only address is on the loopback meet by seeds", context do
    hosts = for host <- [context.here, context.there], do: routed(host)

    beams =
      for host <- hosts do
        host
        |> Lan.room()
        |> Lan.child(seeds: Enum.map(hosts, & &1.address), multicast_if: "127.0.0.1")
      end

    Mesh.await(beams)
    AllClear.assert!(beams)
  end

  for config <- [
        [multicast_addr: "10.77.0.255"],
        [multicast_addr: "224.0.0.1", broadcast_only: true]
      ] do
    test "#{inspect(config)} connects, as with the stock strategy", context do
      for host <- [context.here, context.there],
          do: Namespace.ip(host.enter, ["route replace default dev eth0"])

      beams = [context.one, Lan.beam(context.there)]
      Enum.each(beams, &Lan.join(&1, unquote(config)))
      Mesh.await(beams)
    end
  end

  test "our own heartbeat that another host returns isn't a twin", %{there: there, one: one} do
    hairpin = """
    spawn(fn ->
      {:ok, socket} = :gen_udp.open(4000)

      for _ <- Stream.cycle([1]) do
        receive do: ({:udp, _, from, _, packet} -> :gen_udp.send(socket, from, 45_892, packet))
      end
    end)
    """

    Beam.call(Lan.beam(there), Code, :eval_string, [hairpin])
    Lan.join(one, seeds: "#{there.address}:4000")
    counters = fn -> Lan.counters(one) end
    assert %{twin: 0} = Await.until("they return", counters, &(&1.received > &1.sent + 3))
  end

  test "two hosts whose nodes have one name of the loopback say why they are alone", context do
    for {name, numbers} <- [{"localhost", [11, 12]}, {"127.0.0.1", [13, 14]}] do
      [one, _other] =
        for n <- numbers do
          context.network
          |> Lan.host(n)
          |> Lan.room(host_name: name)
          |> Lan.child(port: 4000 + hd(numbers))
        end

      advice = ~r/\[twin\] another node at 10\.77.* is the same on all hosts/
      Await.until("it is logged", fn -> "#{Lan.lines(one, :warning)}" end, &(&1 =~ advice))
      assert "#{Lan.status(one)}" =~ advice
      assert [%{code: :twin}] = Lan.doctor(one).findings
    end
  end

  test "ip_nonlocal_bind doesn't hide a twin", %{here: here, there: there, one: one} do
    Namespace.run(here.enter, ["sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind"])
    twin = Lan.beam(%{there | address: here.address}, name: "n1")
    Enum.each([one, twin], &Lan.join(&1, []))
    await_count(one, :twin, 1)
  end
end
