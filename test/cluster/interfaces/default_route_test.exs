defmodule NativeGossip.Cluster.Interfaces.DefaultRouteTest do
  @moduledoc """
  Where the system says that it routes a group, and on how many
  interfaces it lets a socket join.
  """
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Lan, Mesh, Namespace}
  alias NativeGossip.Dev.Network.Interface
  alias NativeGossip.Test.AllClear

  setup %{network: network} do
    hosts = [host | _] = Enum.map(1..2, &Lan.host(network, &1))
    {:ok, host: host, beams: Enum.map(hosts, &Lan.beam/1)}
  end

  test "a node stays on its LAN while a VPN takes the default route and returns it",
       %{host: host, beams: [travelling | _] = beams} do
    Namespace.ip(host.enter, ["route del 224.0.0.0/4", "route add default dev eth0 metric 100"])
    Enum.each(beams, &Lan.join(&1, []))
    Mesh.await(beams)
    Await.until("eth0 alone is joined", fn -> memberships(travelling) end, &(&1 == ["eth0"]))

    Namespace.ip(host.enter, [
      "link add tun0 type veth peer name far",
      "address add 10.8.0.6/24 dev tun0",
      "link set tun0 up",
      "link set far up",
      "route add default dev tun0 metric 50"
    ])

    Await.until("tun0 is joined", fn -> memberships(travelling) end, &(&1 == ["eth0", "tun0"]))
    meet_again(beams)
    assert Lan.lines(travelling, :warning) == []
    AllClear.assert!(beams, %{"docs/troubleshooting.md" => [:alone]})

    Namespace.ip(host.enter, ["link del tun0"])
    Await.until("tun0 is left", fn -> memberships(travelling) end, &(&1 == ["eth0"]))
    meet_again(beams)
    refute Enum.any?(Lan.lines(travelling, :info), &(&1 =~ "left 233.252.1.32 on eth0"))
  end

  test "a lone node names the interface that it leaves unused, but no bridge of Docker's",
       %{host: host, beams: [lone | _]} do
    for {name, subnet} <- [nat0: "10.0.2", docker0: "172.17.0", "br-0123456789ab": "172.18.0"] do
      Namespace.ip(host.enter, [
        "link add #{name} up type veth peer name far#{subnet}",
        "link set far#{subnet} up",
        "address add #{subnet}.15/24 dev #{name}"
      ])
    end

    Lan.join(lone, multicast_if: "nat0")
    Await.until("nat0 is joined", fn -> memberships(lone) end, &(&1 == ["nat0"]))
    advice = ~r/\[alone\].*doesn't use eth0: .*multicast_if/
    Await.until("the status says so", fn -> "#{Lan.status(lone)}" end, &(&1 =~ advice))
    Await.until("the log says so", fn -> Enum.join(Lan.lines(lone)) end, &(&1 =~ advice))
  end

  test "it also names one that has the address of a used one", %{host: host, beams: [lone | _]} do
    Namespace.ip(host.enter, [
      "link add shim up type veth peer name far",
      "link set far up",
      "address add #{host.address}/32 dev shim"
    ])

    Lan.join(lone, multicast_if: "eth0")
    advice = ~r/\[alone\].*doesn't use shim: /
    Await.until("the status says so", fn -> "#{Lan.status(lone)}" end, &(&1 =~ advice))
  end

  # The kernel lists interfaces by their index, and counts the memberships of a socket.
  test "with more interfaces than memberships, the routed one is joined and one line is logged",
       %{host: host, beams: [crowded | _] = beams} do
    Interface.unplug(host)
    bridges = for n <- 1..24, do: "br#{n}"

    Namespace.ip(
      host.enter,
      for {bridge, n} <- Enum.with_index(bridges),
          command <- [
            "link add #{bridge} type veth peer name far#{n}",
            "address add 172.17.#{n}.1/24 dev #{bridge}",
            "link set #{bridge} up",
            "link set far#{n} up"
          ] do
        command
      end
    )

    Interface.plug(host)
    Lan.join(crowded, multicast_if: :all)
    Lan.join(List.last(beams), [])

    Mesh.await(beams)

    [warning] = Await.until("it is logged", fn -> Lan.lines(crowded, :warning) end, &(&1 != []))
    assert memberships(crowded) == ["eth0" | Enum.take(bridges, 19)]

    assert warning =~
             "can't join 233.252.1.32 on 5 of 25 interfaces, including br20 (172.17.19.1), "

    assert warning =~ "igmp_max_memberships"
  end

  defp meet_again(beams) do
    Lan.disconnect(beams)
    Mesh.await(beams)
    heard = fn -> Enum.map(beams, &Lan.counters(&1).accepted) end
    before = heard.()

    Await.until("each hears the other", heard, fn now ->
      Enum.zip(before, now) |> Enum.all?(fn {before, now} -> now >= before + 5 end)
    end)
  end

  # As the log has them, in its order.
  defp memberships(beam) do
    Enum.reduce(Lan.lines(beam, :info), [], fn line, joined ->
      case Regex.run(~r/^(joined|left) [\d.]+ on (\w+) /, line) do
        [_, "joined", name] -> joined ++ [name]
        [_, "left", name] -> joined -- [name]
        nil -> joined
      end
    end)
  end
end
