defmodule NativeGossip.Strategy.RestartTest do
  @moduledoc """
  The processes of a topology are ended at random moments, under traffic.

  `KILLS` is how often (200; 1000 is the full count), `SEED` chooses whom, how and when.
  """
  use ExUnit.Case, async: true

  @moduletag :slow
  @moduletag skip: NativeGossip.Test.Requirement.linux()

  alias NativeGossip.Dev.{Await, Beam, FreePort, Inside}
  alias NativeGossip.Test.{Amount, Topology, Traffic}
  alias NativeGossip.Test.Faults.{Files, Holdings, Kills}

  @moduletag :tmp_dir
  @moduletag timeout: 1_800_000

  setup do
    %{port: FreePort.udp(), seed: Amount.seed()}
  end

  test "a topology recovers from each kill, and leaks nothing",
       %{port: port, seed: seed, tmp_dir: folder} do
    times = Amount.from_env("KILLS", 200)
    beam = Beam.start_link()
    :ok = Beam.call(beam, Inside, :become, [:"n@127.0.0.1"])
    :ok = Beam.call(beam, Inside, :start_lasting_cluster, [topologies(port)])
    {:ok, _} = Traffic.start_link(ports: [port])

    # The first blows load what is loaded once.
    Beam.call(beam, Kills, :run, [:lan, 20, seed])
    holdings = fn -> Holdings.of(beam, port) end
    Await.until("the last killed loop is gone", holdings, &match?(%{sockets: 1, loops: 1}, &1))
    before = holdings.()
    Beam.call(beam, Kills, :run, [:lan, times, seed], :infinity)

    Await.until(
      "it holds what it held before, #{inspect(before)}, after #{times} kills, seed #{seed}",
      holdings,
      &(&1 == before)
    )

    assert_schedulers_are_free(beam, folder)
  end

  # A loop that outlived its process would still occupy a dirty IO scheduler. So this blocks all
  # of them but two: one for the running loop, and one for a file operation. Both must still work.
  defp assert_schedulers_are_free(beam, folder) do
    fifo = Path.join(folder, "fifo")
    {_, 0} = System.cmd("mkfifo", [fifo])
    others = Beam.call(beam, :erlang, :system_info, [:dirty_io_schedulers]) - 2
    %{accepted: before} = Beam.call(beam, Inside, :counters, [:lan])

    assert Beam.call(beam, Files, :hold, [fifo, others, File, :ls!, [folder]]) == ["fifo"]

    Await.until(
      "it has gone on hearing",
      fn -> Beam.call(beam, Inside, :counters, [:lan]) end,
      &(&1.accepted > before)
    )
  end

  defp topologies(port), do: [lan: Topology.spec(port, heartbeat_interval: 50)]
end
