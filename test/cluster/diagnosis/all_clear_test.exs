defmodule NativeGossip.Cluster.Diagnosis.AllClearTest do
  @moduledoc "Healthy set-ups of the manual that no other test builds."
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Lan, Mesh, Namespace}
  alias NativeGossip.Dev.Network.Filter
  alias NativeGossip.Test.{AllClear, Global}

  defp child(beam, options \\ []), do: Lan.child(beam, [heartbeat_interval: 500] ++ options)

  defp assert_clear(beams) do
    Mesh.await(beams)
    AllClear.assert!(beams)
  end

  defp tool(host, name), do: Lan.beam(host, name: name, args: ~w(-hidden -dist_listen false))

  # The console connects before it starts the application, as with `--remsh`. Otherwise a node
  # that hears it may dial it at the same moment. Erlang then drops the console's dial in favour
  # of the node's, which can't succeed.
  defp start_console(host, beams, options \\ []) do
    console = tool(host, "console")
    Enum.each(beams, &Global.connect(console, &1))
    child(console, options)
    Await.until("it is heard", fn -> Enum.all?(beams, &hears_hidden_peer?/1) end, & &1)
  end

  defp hears_hidden_peer?(beam) do
    Enum.any?(Beam.call(beam, NativeGossip, :topologies, []), fn {_name, pid} ->
      Enum.any?(Beam.call(beam, NativeGossip, :peers, [pid]), & &1.hidden)
    end)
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
    Global.connect(tool(host, "rpc-1"), one)
    start_console(host, beams)
    assert_clear(beams)
  end

  for {way, seeds} <- [multicast: [], seeds: ["10.77.0.1", "10.77.0.2"]] do
    @tag seeds: seeds
    test "an umbrella that starts the topology twice, with #{way}", %{seeds: seeds} = context do
      hosts = Enum.map(1..2, &Lan.host(context.network, &1))
      if seeds != [], do: Enum.each(hosts, &Filter.only_unicast/1)
      beams = Enum.map(hosts, &Lan.beam(&1, args: Lan.resolve_flag()))
      for beam <- beams, _twice <- 1..2, do: child(beam, seeds: seeds)
      if seeds != [], do: start_console(Lan.host(context.network, 3), beams, seeds: seeds)
      assert_clear(beams)
    end
  end
end
