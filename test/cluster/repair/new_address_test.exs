defmodule NativeGossip.Cluster.Repair.NewAddressTest do
  @moduledoc """
  A host gets a new address. Erlang's ticks would take a minute to notice, which no test here
  waits for.
  """
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Lan, Mesh, Namespace}
  alias NativeGossip.Dev.Network.Interface

  @no_ticks ~w(-kernel net_ticktime 3600)

  defp cluster(network, options \\ []) do
    hosts = Enum.map(1..3, &Lan.host(network, &1))

    beams = for host <- hosts, do: Lan.child(Lan.room(host, args: @no_ticks), options)

    Mesh.await(beams)
    Await.until("it knows its peers", fn -> Lan.status(hd(beams)).peers end, &(&1.connected == 2))
    {hd(hosts), beams}
  end

  test "a lease that replaces a link-local address replaces its connections",
       %{network: network} do
    hosts = for n <- 1..2, do: Lan.host(network, n, address: "169.254.7.#{n}")
    beams = for host <- hosts, do: Lan.child(Lan.room(host, args: @no_ticks))
    Mesh.await(beams)

    for host <- hosts, do: Interface.renumber(host, host.address)
    Mesh.await_answers(beams)
  end

  test "its connections end without the topology's disconnect", %{network: network} do
    {host, [moved | others] = beams} =
      cluster(network, disconnect: {:persistent_term, :erase, []})

    for other <- others, do: Beam.call(moved, :persistent_term, :put, [other.name, true])
    Interface.renumber(host, "10.77.0.77")

    Mesh.await_answers(beams)
    for other <- others, do: assert(Beam.call(moved, :persistent_term, :get, [other.name, false]))
  end

  test "an address that is gone and comes back cuts nothing", %{network: network} do
    {host, [one | _] = beams} = cluster(network)
    Enum.each(beams, &Lan.count_losses/1)
    Namespace.ip(host.enter, ["address flush dev eth0"])
    Await.until("it is noticed", fn -> Lan.warnings(one) end, &(:loopback_only in &1))
    Interface.add_address(host)

    Await.until("it is back", fn -> Lan.warnings(one) end, &(&1 == []))
    Mesh.await_answers(beams)
    assert Enum.flat_map(beams, &Lan.losses/1) == []
  end
end
