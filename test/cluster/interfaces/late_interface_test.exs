defmodule NativeGossip.Cluster.Interfaces.LateInterfaceTest do
  @moduledoc """
  What the system lists, routes and joins follows a link and
  an address that come.
  """
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Inside, Lan, Mesh}
  alias NativeGossip.Dev.Network.Interface

  # In ms. None is due in this test: what connects is a heartbeat that the new interface brought
  # forward.
  @interval 3_600_000

  @of_any %{config: [], told: ["[loopback_only]"]}

  test "a node started before its interface was up connects once it has a link and an address",
       %{network: network} do
    host = Lan.host(network, 2, up: false, address: false)

    connects(network, host, @of_any, fn ->
      Interface.up(host)
      Interface.add_address(host)
    end)
  end

  test "a missing address in multicast_if is logged once, and used when it appears",
       %{network: network} do
    host = Lan.host(network, 2, address: false)
    told = ["[interface_missing]", host.address]
    of_one = %{config: [multicast_if: host.address], told: told}

    connects(network, host, of_one, fn ->
      Interface.add_address(host)
    end)
  end

  test "a node started with an address but no link or route connects once it has both",
       %{network: network} do
    host = Lan.host(network, 2, up: false)
    connects(network, host, @of_any, fn -> Interface.up(host) end)
  end

  defp connects(network, host, %{config: config, told: told}, bring_up) do
    [well] = Lan.beams(network, [1])
    Lan.join(well, heartbeat_interval: @interval)
    late = Lan.beam(host)
    Lan.join(late, [heartbeat_interval: @interval] ++ config)

    reports = fn ->
      for line <- Lan.lines(late, :warning), Enum.all?(told, &(line =~ &1)), do: line
    end

    Await.until("it is said that no group can be joined", reports, &(&1 != []))
    strategy = Beam.call(late, Inside, :strategy, [:lan])

    # Its first burst is over, so it isn't what connects them.
    Await.until("the other host's burst is over", fn -> Lan.counters(well) end, &(&1.sent >= 4))
    assert Mesh.seen([well]) == %{well.name => []}

    bring_up.()
    Mesh.await([well, late])

    # Whoever reads the log learns which interface it is.
    Await.until(
      "it is said where the group is joined",
      fn -> Lan.lines(late, :info) end,
      fn lines -> Enum.any?(lines, &(&1 =~ ~r/joined .* eth0 .*#{host.address}/)) end
    )

    assert [_] = reports.()
    assert Beam.call(late, Inside, :strategy, [:lan]) == strategy
  end
end
