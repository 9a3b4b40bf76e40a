for carrier <- [:tcp, :tls] do
  defmodule Module.concat(
              NativeGossip.Cluster.Repair.DeadSocketsTest,
              String.upcase("#{carrier}")
            ) do
    @moduledoc """
    Nothing waits for a socket that holds data for a host that is gone. Erlang's ticks never time
    out here.
    """
    use NativeGossip.Test.LanCase

    alias NativeGossip.Dev.{Await, Beam, Lan, Mesh, Network, Patience, Tls}
    alias NativeGossip.Dev.Network.Interface
    alias NativeGossip.Test.Load

    @moduletag :tmp_dir

    setup %{network: network, tmp_dir: folder} do
      tls = if unquote(carrier == :tls), do: Tls.arguments(folder), else: []
      hosts = Enum.map(1..3, &Lan.host(network, &1))

      %{
        hosts: hosts,
        beams: Enum.map(hosts, &Lan.room(&1, args: ~w(-kernel net_ticktime 3600) ++ tls))
      }
    end

    defp join(beams, options) do
      Enum.each(beams, &Lan.child(&1, options))
      Mesh.await(beams)

      Await.until(
        "all are heard",
        fn -> Enum.map(beams, &Lan.status(&1).peers.connected) end,
        &(&1 == [2, 2, 2])
      )
    end

    test "after a new address, the cluster answers again and both sides can stop", context do
      %{hosts: [host | _], beams: [moved, other, _third] = beams} = context
      join(beams, [])
      Load.stream(moved, other)
      Load.stream(other, moved)

      Network.split(context.network, [host])
      Enum.each([moved, other], &Load.await_stuck/1)
      Network.heal(context.network, [host])
      Interface.renumber(host, "10.77.0.77")

      Await.until("it is logged", fn -> "#{Lan.lines(moved)}" end, &(&1 =~ "has a new address"))
      Mesh.await_answers(beams)
      Enum.each([other, moved], &Load.await_stop/1)
    end

    test "the application's disconnect of a dead host returns, and the node can stop", context do
      %{hosts: [_, _, host], beams: [one, _healthy, dead] = beams} = context
      join(beams, [])
      Load.stream(one, dead)
      Network.split(context.network, [host])
      Load.await_stuck(one)

      assert Beam.call(one, Node, :disconnect, [dead.name])
      Load.await_dropped(host, one)
      Load.await_stop(one)
    end

    test "down_after needs no repair to cut only the dead host, and the node can stop", context do
      %{hosts: [_, _, host], beams: [one, healthy, dead] = beams} = context
      join(beams, down_after: Patience.ms(6_000), repair: false)
      Lan.count_losses(healthy)
      Load.stream(one, dead)

      Network.split(context.network, [host])
      Load.await_stuck(one)

      Mesh.await([one, healthy])
      assert Beam.call(one, :sys, :statistics, [:net_kernel, :get]) == {:ok, :no_statistics}
      losses = Await.until("the loss is noted", fn -> Lan.losses(healthy) end, &(&1 != []))
      assert losses == [dead.name]
      Load.await_stop(one)
    end
  end
end

defmodule NativeGossip.Cluster.Repair.DeadSocketsTest.Short do
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Beam, Lan}
  alias NativeGossip.Dev.Network.Filter
  alias NativeGossip.Test.Load

  test "the node can stop after a connection that ended as soon as it began",
       %{network: network} do
    [here, there] = Enum.map(1..2, &Lan.host(network, &1))
    one = here |> Lan.beam() |> Lan.child()
    peer = Lan.beam(there)

    # The peer's host takes a handshake, but no bulk data.
    Filter.drop_large(there)
    assert Beam.call(one, Load, :visit, [peer.name])
    Load.await_stop(one)
  end
end
