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

  test "the setting ends with the last topology that needs it", %{network: network} do
    beam = Lan.beam(Lan.host(network, 1))
    config = &[strategy: NativeGossip.Strategy, config: [port: &1, secret: "test", resolve: &2]]
    topologies = [a: config.(4001, true), b: config.(4002, true), c: config.(4003, false)]
    :ok = Beam.call(beam, Inside, :start_cluster, [topologies])

    :ok = Beam.call(beam, Supervisor, :terminate_child, [Inside, :a])
    assert setting(beam) == NativeGossip.Epmd
    :ok = Beam.call(beam, Supervisor, :terminate_child, [Inside, :b])
    Await.until("it is removed", fn -> setting(beam) end, &is_nil/1)
  end
end
