defmodule NativeGossip.Cluster.Resolve.EpmdModuleTest do
  @moduledoc "The module is part of every connection that the node makes, and harms none."
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Inside, Lan, Mesh}

  defp run(beam, code), do: beam |> Beam.call(Code, :eval_string, [code]) |> elem(0)
  defp setting(beam), do: Beam.call(beam, Application, :get_env, [:kernel, :epmd_module])

  test "net_kernel waits neither for a topology nor for the resolver", %{network: network} do
    beam = network |> Lan.host(1) |> Lan.room() |> Lan.child()

    assert {:ok, _} =
             run(beam, """
             _starts_the_resolver = :inet.getaddr(~c"room9", :inet)
             :sys.suspend(:inet_gethost_native)
             entry = hd(NativeGossip.Topology.Directory.all())
             :sys.suspend(NativeGossip.Topology.Entry.process(entry, :loop))
             for n <- 1..16, do: send({:any, :"app@gone\#{n}"}, :hello)
             {:ok, :sys.get_state(:net_kernel, 4_000)}
             """)
  end

  test "a hot upgrade resets the environment of kernel, and nodes still connect", context do
    beams = for n <- 1..2, do: context.network |> Lan.host(n) |> Lan.room() |> Lan.child()
    Mesh.await(beams)
    for beam <- beams, do: Beam.call(beam, Application, :delete_env, [:kernel, :epmd_module])
    Lan.disconnect(beams)
    Mesh.await_answers(beams)
  end

  test "the setting begins with `resolve`, and ends once the topologies and our application have",
       %{network: network} do
    beam = Lan.beam(Lan.host(network, 1))
    Lan.join(beam, port: 4001)
    assert setting(beam) == nil

    topology = {Inside, :stop_cluster, []}
    application = {Application, :stop, [:native_gossip]}
    stop = fn {module, function, args} -> :ok = Beam.call(beam, module, function, args) end
    stop.(topology)

    for [first, last] <- [[topology, application], [application, topology]] do
      Lan.join(beam, secret: "test", resolve: true)
      stop.(first)
      assert setting(beam) == NativeGossip.Epmd
      stop.(last)
      Await.until("it is removed", fn -> setting(beam) end, &is_nil/1)
    end

    # As in a hot upgrade while no topology runs.
    :ok = Beam.call(beam, Application, :start, [:native_gossip])
    Await.until("it is back", fn -> setting(beam) end, &(&1 == NativeGossip.Epmd))
  end

  test "a node whose application has stopped still dials one that joins", %{network: network} do
    start = &(network |> Lan.host(&1) |> Lan.room() |> Lan.child())
    [stopped, healthy] = beams = Enum.map(1..2, start)
    Mesh.await(beams)
    :ok = Beam.call(stopped, Inside, :stop_application, [])
    Lan.count_losses(healthy)

    beams = [start.(3) | beams]
    Mesh.await(beams)
    NativeGossip.Test.Global.await_sync(beams)
    assert Lan.losses(healthy) == []
  end
end
