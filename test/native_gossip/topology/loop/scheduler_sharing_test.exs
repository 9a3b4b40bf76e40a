defmodule NativeGossip.Topology.Loop.SchedulerSharingTest do
  @moduledoc "More topologies than a BEAM has dirty IO schedulers, or two that do the same."
  use ExUnit.Case, async: true

  alias NativeGossip.Dev.{Await, Beam, FreePort, Inside, OsProcess}
  alias NativeGossip.Test.Topology

  defp start(name, topologies, arguments \\ []) do
    beam = Beam.start_link(args: arguments)
    :ok = Beam.call(beam, Inside, :become, [name])
    :ok = Beam.call(beam, Inside, :start_cluster, [topologies])
    beam
  end

  test "twelve topologies find their peers and leave half of ten schedulers free" do
    topologies = for n <- 1..12, do: {:"lan#{n}", Topology.spec(FreePort.udp())}

    [one, _other] =
      for name <- [:"one@127.0.0.1", :"other@127.0.0.1"], do: start(name, topologies)

    assert Beam.call(one, :erlang, :system_info, [:dirty_io_schedulers]) == 10

    for {topology, _spec} <- topologies do
      accepted = fn -> Beam.call(one, Inside, :counters, [topology]).accepted end
      Await.until("#{topology} has heard its peer", accepted, &(&1 > 0))
    end

    loops =
      for {_, strategy} <- Beam.call(one, NativeGossip, :topologies, []), do: loop(one, strategy)

    # When one turn ends and the next one begins, more may be seen.
    serving = for _ <- 1..100, do: serving(one, loops)
    assert serving |> Enum.sort() |> Enum.at(50) |> Kernel.in(1..5)
  end

  test "with as many schedulers as the log advises, topologies take no turns" do
    topologies = for n <- 1..3, do: {:"lan#{n}", Topology.spec(FreePort.udp())}
    advice = fn beam -> for {:info, line} <- Beam.logs(beam), line =~ "+SDio", do: line end
    crowded = start(:"one@127.0.0.1", topologies, ["+SDio", "4"])
    [line] = Await.until("it is logged", fn -> advice.(crowded) end, &(&1 != []))
    [_, advised] = Regex.run(~r/\+SDio (\d+)/, line)
    assert advice.(start(:"other@127.0.0.1", topologies, ["+SDio", advised])) == []
  end

  for {schedulers, blocked} <- [{1, 0}, {3, 2}] do
    @tag :tmp_dir
    test "a topology leaves the last of #{schedulers} schedulers free, and still hears",
         context do
      topologies = [lan: Topology.spec(FreePort.udp())]
      one = start(:"one@127.0.0.1", topologies, ["+SDio", "#{unquote(schedulers)}"])
      [lan: strategy] = Beam.call(one, NativeGossip, :topologies, [])
      loop = loop(one, strategy)

      pipe = Path.join(context.tmp_dir, "pipe")
      {_, 0} = System.cmd("mkfifo", [pipe])
      block = [:file, :open, [pipe, [:raw, :read]]]
      for _ <- 1..unquote(blocked)//1, do: Beam.call(one, Kernel, :spawn, block)
      on_exit(fn -> OsProcess.kill(one.os_pid) end)

      waiting = fn -> Beam.call(one, Process, :info, [loop, :status]) end
      Await.until("it waits outside the NIF", waiting, &(&1 == {:status, :waiting}))

      start(:"other@127.0.0.1", topologies)

      Await.until(
        "it hears",
        fn -> Beam.call(one, Inside, :counters, [:lan]).accepted end,
        &(&1 > 0)
      )

      advice? = Enum.any?(Beam.logs(one), fn {_level, line} -> line =~ "+SDio 2" end)
      assert advice? == unquote(schedulers == 1)
    end
  end

  @tag :slow
  test "many topologies that poll leave time for files on the only scheduler" do
    beam = Beam.start_link(args: ~w(+SDio 1))
    on_exit(fn -> OsProcess.kill(beam.os_pid) end)

    topologies = for n <- 1..40, do: {:"lan#{n}", Topology.spec(FreePort.udp())}
    :ok = Beam.call(beam, Inside, :start_cluster, [topologies])

    for _ <- 1..100, do: assert({:ok, _} = Beam.call(beam, File, :stat, ["mix.exs"]))
  end

  test "silent peers are explained with blocked schedulers too" do
    assert File.read!("docs/troubleshooting.md") =~ ~r/`fell_silent`.*dirty IO schedulers/

    fields = %{
      group: {233, 252, 1, 32},
      interface: %{name: "eth0", index: 2, address: {10, 0, 0, 5}}
    }

    assert NativeGossip.Events.sentence(:peers_silent, fields) =~ "dirty IO schedulers"
  end

  defp loop(beam, strategy),
    do: Beam.call(beam, NativeGossip.Test.Topology, :part, [strategy, NativeGossip.Topology.Loop])

  defp serving(beam, loops) do
    processes = Beam.call(beam, Enum, :map, [loops, &:erlang.process_info/1])
    Enum.count(processes, &(&1[:status] == :running))
  end

  test "two topologies with the same group, port and secret get one warning, and aren't twins" do
    topology = Topology.spec(FreePort.udp(), secret: "the secret of both topologies")
    beam = start(:"n@127.0.0.1", one: topology, two: topology)
    heard = fn -> Beam.call(beam, Inside, :counters, [:one]).echoed end
    Await.until("both have heard each other", heard, &(&1 > 8))
    assert [line] = for({:warning, line} <- Beam.logs(beam), do: line)
    assert line =~ "topology :one on this node has the same group, port and secret"
  end
end
