defmodule NativeGossip.Test.Faults.Kills do
  @moduledoc """
  Ends one process of a topology after the other, inside a node, and waits after each until the
  topology hears again.
  """
  alias NativeGossip.Dev.{Await, Inside}
  alias NativeGossip.Test.Topology
  alias NativeGossip.Topology.Loop

  @targets [:strategy, :loop, :supervisor]
  @ways [:kill, :crash]
  @pause_ms 10

  @doc "Strikes `times` times at random; the same seed chooses the same targets, ways and pauses."
  @spec run(atom, pos_integer, integer) :: :ok
  def run(topology, times, seed) do
    _ = :rand.seed(:exsss, seed)
    hears_again(topology, nil, "before the first blow")
    Enum.each(1..times, &blow(topology, &1))
  end

  defp blow(topology, number) do
    Process.sleep(:rand.uniform(@pause_ms) - 1)
    {target, way} = {Enum.random(@targets), Enum.random(@ways)}
    strategy = Inside.strategy(topology)
    target |> pid(strategy) |> end_by(target, way)
    hears_again(topology, strategy, "after blow #{number}, #{way} of the #{target}")
  end

  defp pid(:strategy, strategy), do: strategy
  defp pid(:loop, strategy), do: Topology.part(strategy, Loop)
  defp pid(:supervisor, _strategy), do: Process.whereis(Inside)

  defp end_by(pid, _target, :kill), do: Process.exit(pid, :kill)

  # It is inside a NIF, where nothing of Elixir can raise.
  defp end_by(pid, :loop, :crash), do: Process.exit(pid, :crashed_by_test)

  # With a broken state, the process raises when it next reads it. A supervisor only does that
  # for a call.
  defp end_by(pid, target, :crash) do
    :sys.replace_state(pid, fn _ -> "spoiled" end)
    if target == :strategy, do: send(pid, {:gossip_peer, node()}), else: count_children(pid)
  catch
    :exit, _ -> :ok
  end

  defp count_children(pid), do: GenServer.call(pid, :count_children)

  # A restart resets the counters. So any accepted heartbeat shows that the new strategy hears.
  defp hears_again(topology, former, moment) do
    Await.until(
      "another strategy than #{inspect(former)} hears, #{moment}",
      fn -> {Inside.strategy(topology), Inside.counters(topology)} end,
      fn {pid, counters} -> pid not in [nil, former] and counters != nil and hears?(counters) end
    )
  end

  defp hears?(counters), do: counters.accepted > 0
end
