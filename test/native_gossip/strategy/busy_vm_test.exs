defmodule NativeGossip.Strategy.BusyVmTest do
  @moduledoc "The application uses much of what a topology shares with it."
  use ExUnit.Case, async: true

  @moduletag :slow

  alias NativeGossip.Dev.{Await, Beam, Epmd, FreePort, Inside, Lan, Mesh, OsProcess}
  alias NativeGossip.Repair.Sockets
  alias NativeGossip.Test.{Requirement, Topology, Traffic}

  setup do
    %{epmd: Epmd.start_link(), port: FreePort.udp()}
  end

  defp start(context, name, args \\ []) do
    beam = Beam.start_link(name: "#{name}@127.0.0.1", epmd_port: context.epmd.port, args: args)
    Lan.join(beam, port: context.port, multicast_if: "127.0.0.1", seeds: ["localhost:9"])
    beam
  end

  defp run(beam, code, binding \\ []),
    do: beam |> Beam.call(Code, :eval_string, [code, binding]) |> elem(0)

  test "a topology answers and sends while a NIF holds all dirty CPU schedulers", context do
    beam = start(context, "a", ~w(+SDcpu 1))
    on_exit(fn -> OsProcess.kill(beam.os_pid) end)

    # Loading code may need such a scheduler, so ask once beforehand.
    ask = fn -> {Lan.status(beam).topology, Beam.call(beam, NativeGossip, :peers, [:lan])} end
    ask.()
    Beam.call(beam, :erlang, :spawn, [:erts_debug, :dirty_cpu, [:wait, 600_000]])

    assert ask.() == {:lan, []}
    Lan.await_heartbeats(beam, 2)
  end

  test "a topology outlasts a full table of processes", context do
    beam = start(context, "a", ~w(+P 1024))
    strategy = Beam.call(beam, Inside, :strategy, [:lan])
    seeds = Beam.call(beam, Topology, :part, [strategy, NativeGossip.Topology.Seeds])

    # If the table fills up during a dial, `net_kernel` can't start the handshake's process, and
    # takes the VM down. It needs no process to refuse a node, so `b` isn't allowed.
    :ok = Beam.call(beam, :net_kernel, :allow, [[:"c@127.0.0.1"]])
    start_supervised!({Traffic, ports: [context.port], names: [:"b@127.0.0.1"], noise?: false})

    # A call into the node needs a process too, so a single one does it all.
    code = """
    hog = fn -> NativeGossip.Otp.or_else(nil, fn -> spawn(Process, :sleep, [:infinity]) end) end
    dials = fn -> NativeGossip.counters(:lan).announced end
    fill = fn -> hog |> Stream.repeatedly() |> Enum.take_while(& &1) end
    enough = dials.() + 3
    waiting = Stream.take_while(Stream.interval(50), fn _ -> dials.() < enough end)
    hogs = Enum.flat_map(waiting, fn _ -> tap(fill.(), fn _ -> send(seeds, :round) end) end)
    Enum.each(hogs, &Process.exit(&1, :kill))
    """

    assert run(beam, code, seeds: seeds) == :ok
    assert Beam.call(beam, Enum, :all?, [[strategy, seeds], &Process.alive?/1])
    Mesh.await([beam, start(context, "c")])
  end

  @tag skip: Requirement.linux()
  test "neither an open connection nor one that ends makes a node list all ports", context do
    [beam, peer] = beams = Enum.map(~w(a b), &start(context, &1))
    Mesh.await(beams)

    sockets =
      Beam.call(beam, Topology, :part, [Beam.call(beam, Inside, :strategy, [:lan]), Sockets])

    known = fn -> beam |> Beam.call(:sys, :get_state, [sockets]) |> Map.take([:open, :ended]) end
    [%{socket: socket}] = Map.values(Await.until("it is known", known, &(&1.open != %{})).open)
    1 = Beam.call(beam, :erlang, :trace_pattern, [{:erlang, :ports, 0}, true, [:call_time]])
    run(beam, ":erlang.trace(:all, true, [:call, :silent, tracer: Process.whereis(:init)])")

    assert Beam.call(beam, NativeGossip.Otp, :open?, [socket])
    Beam.stop(peer)
    Await.until("it is forgotten", known, &(&1 == %{open: %{}, ended: %{}}))
    assert run(beam, ":erlang.trace_info({:erlang, :ports, 0}, :call_time)") == {:call_time, []}
  end
end
