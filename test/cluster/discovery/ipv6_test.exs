defmodule NativeGossip.Cluster.Discovery.IPv6Test do
  @moduledoc """
  The system's IPv6 joins by index and link-local sources
  work, and nodes that have only IPv6 are connected by Erlang.
  """
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Lan, Mesh, OsProcess}
  alias NativeGossip.Test.AllClear

  @group {0xFF02, 0, 0, 0, 0, 0, 1, 0x32}

  test "hosts that have only IPv6 become a full mesh", %{network: network} do
    beams = for n <- 1..2, do: Lan.beam(Lan.host(network, n, family: :inet6))
    Enum.each(beams, &Lan.join(&1, if_addr: "::", multicast_addr: "ff02::1:32"))
    Mesh.await(beams)
    assert Enum.all?(beams, &OsProcess.joined?(&1.os_pid, @group))
    AllClear.assert!(beams)
  end

  # The system gives them, and searches for duplicates of them first, which takes a second or two.
  test "hosts that have nothing but link-local addresses hear each other", %{network: network} do
    beams = for n <- 1..2, do: Lan.beam(Lan.host(network, n, family: :inet6, address: false))

    Enum.each(beams, &Lan.join(&1, multicast_addr: "ff02::1:32", heartbeat_interval: 5_000))
    heard = fn -> Enum.map(beams, &Lan.counters(&1).accepted) end
    Await.until("both hear the other one", heard, &Enum.all?(&1, fn n -> n > 0 end))

    joined? = fn lines -> Enum.any?(lines, &(&1 =~ "joined ff02::1:32 on eth0 (fe80::")) end
    lines = &Lan.lines(&1, :info)
    for beam <- beams, do: Await.until("the join is logged", fn -> lines.(beam) end, joined?)
  end
end
