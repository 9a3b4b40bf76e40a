defmodule NativeGossip.Cluster.Diagnosis.AllClearTest do
  @moduledoc "Healthy set-ups of the manual that no other test builds."
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Beam, Lan, Mesh, Namespace}
  alias NativeGossip.Dev.Network.Filter
  alias NativeGossip.Test.AllClear

  defp child(beam, options \\ []), do: Lan.child(beam, [heartbeat_interval: 500] ++ options)

  defp assert_clear(beams) do
    Mesh.await(beams)
    AllClear.assert!(beams)
  end

  test "pods with long names, a tunnel and an unused bridge, beside another secret",
       %{network: network} do
    [host | _] = hosts = Enum.map(1..2, &Lan.host(network, &1))

    Namespace.ip(host.enter, [
      "link add docker0 up type bridge",
      "address add 172.17.0.1/16 dev docker0",
      "link add wg0 up multicast off type veth peer name far",
      "address add 10.8.0.6 peer 10.8.0.1 dev wg0",
      "link set far up"
    ])

    network |> Lan.host(3) |> Lan.room() |> child(secret: "the secret of another cluster")
    pod = &Lan.room(&1, host_name: "billing-service-of-the-shop-7d9f8b6c5d-x2k4#{&1.number}")
    [one | _] = beams = assert_clear(Enum.map(hosts, &child(pod.(&1))))
    map = "#{Beam.call(one, NativeGossip, :map, [:lan])}"
    for beam <- beams, do: assert(map =~ "\n#{beam.name} ")
  end

  test "IPv6 on a host's second network", %{network: network} do
    hosts =
      for {n, lans} <- [{1, [0, 1]}, {2, [1]}],
          do: Lan.host(network, n, lans: lans, family: :inet6)

    assert_clear(Enum.map(hosts, &child(Lan.room(&1), multicast_addr: "ff02::4747")))
  end

  test "a health check's rpc, and a hidden console that starts the application", context do
    [host | _] = hosts = Enum.map(1..2, &Lan.host(context.network, &1))
    [one | _] = beams = Enum.map(hosts, &child(Lan.beam(&1, args: Lan.resolve_flag())))
    hidden = &Lan.beam(host, name: &1, args: ~w(-hidden -dist_listen false))

    for tool <- [hidden.("rpc-1"), child(hidden.("console"))] do
      assert Beam.call(tool, Node, :connect, [one.name])
    end

    assert_clear(beams)
  end

  for {way, seeds} <- [multicast: [], seeds: ["10.77.0.1", "10.77.0.2"]] do
    @tag seeds: seeds
    test "an umbrella that starts the topology twice, with #{way}", %{seeds: seeds} = context do
      hosts = Enum.map(1..2, &Lan.host(context.network, &1))
      if seeds != [], do: Enum.each(hosts, &Filter.only_unicast/1)
      start = &(&1 |> Lan.room() |> child(seeds: seeds) |> child(seeds: seeds))
      assert_clear(Enum.map(hosts, start))
    end
  end
end
