defmodule NativeGossip.Cluster.Resolve.WithoutEpmdTest do
  @moduledoc """
  Nodes with default names on hosts that have no DNS, and whose firewalls drop epmd's port.
  """
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Beam, Lan, Mesh}
  alias NativeGossip.Dev.Network.Filter
  alias NativeGossip.Dev.Tls
  alias NativeGossip.Test.AllClear

  defp host(network, number, options \\ []) do
    host = Lan.host(network, number, options)
    Filter.drop_tcp(host, 4369)
    host
  end

  test "nodes connect, and no tool finds anything", %{network: network} do
    beams = for n <- 1..3, do: network |> host(n) |> Lan.room() |> Lan.child()
    Mesh.await_answers(beams)
    AllClear.assert!(beams)
  end

  @tag :tmp_dir
  test "nodes connect with TLS", %{network: network, tmp_dir: folder} do
    tls = Tls.arguments(folder)
    beams = for n <- 1..2, do: network |> host(n) |> Lan.room(args: tls) |> Lan.child()
    Mesh.await_answers(beams)
    AllClear.assert!(beams)
  end

  test "nodes connect over IPv6", %{network: network} do
    rooms = for n <- 1..2, do: network |> host(n, family: :inet6) |> Lan.room()
    Mesh.await_answers(Enum.map(rooms, &Lan.child(&1, multicast_addr: "ff02::4747")))
    AllClear.assert!(rooms)
  end

  test "a distribution that restarts on another port is followed", %{network: network} do
    here = host(network, 1)
    Filter.refuse_connections(here)
    one = here |> Lan.room() |> Lan.child()
    other = network |> host(2) |> Lan.beam(name: nil, args: Lan.resolve_flag()) |> Lan.child()

    for port <- [9100, 9200] do
      for key <- [:inet_dist_listen_min, :inet_dist_listen_max],
          do: Beam.call(other, Application, :put_env, [:kernel, key, port])

      {:ok, _} = Beam.call(other, :net_kernel, :start, [[:app@room2, :shortnames]])
      Mesh.await([one, other])
      assert %{peer: {_, ^port}} = Beam.call(one, NativeGossip.Otp, :connection, [:app@room2])
      :ok = Beam.call(other, Node, :stop, [])
      Mesh.await_none([one])
    end
  end
end
