defmodule NativeGossip.Bench.Formation do
  @moduledoc """
  What `bin/bench formation` measures: how long nodes that begin together take to be a full mesh.

  Each node has a network namespace and an epmd of its own, all code loaded and one scheduler. All begin at one
  moment; the nodes themselves note when they find each other, and nothing is polled meanwhile. The last
  of these notes is the time of the full mesh. They have Erlang's default settings, and are started
  afresh for each run, because `global` remembers the last one.

  The strategies take turns, so that what else the machine does falls on both.
  """
  @behaviour NativeGossip.Bench.Benchmark

  alias NativeGossip.Bench.{Benchmark, Crowd, Member, Table}
  alias NativeGossip.Dev.{Beam, Encounters, Lan, Mesh, Network}

  @secret "of a benchmark, and of nothing else"
  @runs 3
  @within_ms 120_000

  # The moment to begin: each node has to be told of it before.
  @notice_ms 500
  @notice_per_node_ms 20

  @impl true
  def about do
    %{
      name: "formation",
      text: "the time until nodes that start together are fully connected (needs root)",
      arguments: [nodes: [10, 30]],
      examples: [],
      root: true
    }
  end

  @impl true
  def run(%{nodes: sizes}) do
    {:ok, network} = Network.start()
    hosts = Enum.map(1..Enum.max(sizes), &Lan.host(network, &1))
    rows = sizes |> Enum.map(&measure(&1, ways(), hosts)) |> Enum.sort_by(& &1.nodes)

    %Table{
      name: "formation",
      title: "Full mesh in ms after a start together, median of #{@runs} runs (all runs)",
      columns: [nodes: "nodes", ours: "this strategy", stock: "stock strategy"],
      rows: rows,
      note:
        unless(Benchmark.stock?(),
          do: "The stock strategy is measured where LIBCLUSTER_PATH is set."
        )
    }
  end

  defp ways do
    config = [secret: @secret]
    stock = if Benchmark.stock?(), do: [stock: Cluster.Strategy.Gossip], else: []

    for {key, strategy} <- [ours: NativeGossip.Strategy] ++ stock,
        do: {key, [lan: [strategy: strategy, config: config]]}
  end

  defp measure(count, ways, hosts) do
    if Crowd.room?(count) do
      times =
        for run <- 1..@runs, {key, topologies} <- ways do
          Benchmark.progress("#{count} nodes, run #{run}, #{key}")
          {key, form(Crowd.boot(Enum.take(hosts, count)), topologies)}
        end

      times
      |> Enum.group_by(&elem(&1, 0), &elem(&1, 1))
      |> Map.new(fn {key, times} -> {key, %{runs: times}} end)
      |> Map.put(:nodes, count)
    else
      Map.new(ways, fn {key, _} -> {key, "too little memory"} end) |> Map.put(:nodes, count)
    end
  end

  defp form(beams, topologies) do
    at = Encounters.now() + @notice_ms + @notice_per_node_ms * length(beams)
    _ = all(beams, Member, :begin, [topologies, at])
    _ = all(beams, Encounters, :fetch, [length(beams) - 2])
    %{} = Mesh.await(beams, within: @within_ms)
    whole_at = beams |> all(Encounters, :changed_at, []) |> Enum.max()
    _ = beams |> Enum.map(&Task.async(Beam, :stop, [&1])) |> Task.await_many(:infinity)
    whole_at - at
  end

  defp all(beams, module, function, arguments),
    do: Beam.call_all(beams, module, function, arguments, @within_ms)
end
