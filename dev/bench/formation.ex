defmodule NativeGossip.Bench.Formation do
  @moduledoc """
  What `bin/bench formation` measures: how long nodes that start together take until all are
  connected, and `global` has exchanged their names. It compares the README's child with the stock
  strategy. With `--seeds`, the network only passes unicast, and it compares a child that has all
  hosts as seeds with one that has a single seed.

  Each node has a network namespace and an epmd of its own, all code loaded and one scheduler.
  They have Erlang's default settings, and are started afresh for each run, because `global`
  remembers the last one. A CPU limit applies once they have booted.

  The strategies take turns, so that what else the machine does falls on both.
  """
  @behaviour NativeGossip.Bench.Benchmark

  alias NativeGossip.Bench.{Benchmark, CpuLimit, Crowd, Member, Table}
  alias NativeGossip.Dev.{Beam, Encounters, Lan, Network, Tls}
  alias NativeGossip.Dev.Network.Filter

  @secret "of a benchmark, and of nothing else"
  @runs 3
  @within_ms 60_000

  # The moment to begin: each node has to be told of it before.
  @notice_ms 500
  @notice_per_node_ms 20

  @impl true
  def about do
    %{
      name: "formation",
      text:
        "the time until nodes that start together have each other's global names (needs " <>
          "root). " <>
          "--tls encrypts, --cpu 50 gives each node 50 thousandths of a core, and --seeds " <>
          "compares all hosts as seeds with one",
      switches: [tls: :boolean, cpu: :integer, seeds: :boolean],
      arguments: [nodes: [10, 30]],
      examples: [],
      root: true
    }
  end

  @impl true
  def run(%{nodes: sizes} = arguments) do
    {:ok, network} = Network.start()
    hosts = Enum.map(1..Enum.max(sizes), &Lan.host(network, &1))
    if arguments[:seeds], do: Enum.each(hosts, &Filter.only_unicast/1)

    columns =
      for {side, title} <- sides(arguments),
          column <- [{side, title}, {:"#{side}_cuts", "its cuts"}],
          do: column

    %Table{
      name: name(arguments),
      title:
        "Time in ms until global has all names (#{@within_ms}: " <>
          "not by then), median of #{@runs} runs (all runs)",
      columns: [{:nodes, "nodes"} | columns],
      rows: for(size <- Enum.sort(sizes), do: measure(Enum.take(hosts, size), arguments)),
      note:
        unless(Benchmark.stock?(),
          do: "The stock strategy is measured where LIBCLUSTER_PATH is set."
        )
    }
  end

  defp name(%{seeds: true}), do: "formation_seeds"

  defp name(arguments),
    do: if(arguments[:tls] || arguments[:cpu], do: "formation_slow", else: "formation")

  defp sides(%{seeds: true}), do: [all_seeds: "all hosts as seeds", one_seed: "one seed"]

  defp sides(_arguments),
    do: [ours: "the child"] ++ if(Benchmark.stock?(), do: [stock: "stock strategy"], else: [])

  defp child(:ours, _addresses), do: child(:all_seeds, [])
  defp child(:one_seed, addresses), do: child(:all_seeds, Enum.take(addresses, 1))

  defp child(:all_seeds, seeds),
    do: {NativeGossip, cluster: "bench", secret: @secret, seeds: seeds}

  defp child(:stock, _addresses) do
    {Cluster.Supervisor, [[lan: [strategy: Lan.stock(), config: [secret: @secret]]]]}
  end

  defp measure(hosts, arguments) do
    count = length(hosts)

    if Crowd.room?(count) do
      for(
        run <- 1..@runs,
        {side, _title} <- sides(arguments),
        cell <- run_once(run, side, hosts, arguments),
        do: cell
      )
      |> Enum.group_by(&elem(&1, 0), &elem(&1, 1))
      |> Enum.into(%{nodes: count}, fn {column, runs} -> {column, %{runs: runs}} end)
    else
      Enum.into(sides(arguments), %{nodes: count}, &{elem(&1, 0), "too little memory"})
    end
  end

  defp run_once(run, side, hosts, arguments) do
    Benchmark.progress("#{length(hosts)} nodes, run #{run}, #{side}")
    flags = if side == :stock, do: [], else: Lan.resolve_flag()
    tls = if arguments[:tls], do: Tls.arguments(Mix.Project.build_path()), else: []
    beams = Crowd.boot(hosts, flags ++ tls)

    form = fn -> form(beams, child(side, Enum.map(hosts, & &1.address))) end
    ms = CpuLimit.during(Enum.map(beams, & &1.os_pid), arguments[:cpu], form)

    losses = Enum.concat(all(beams, Encounters, :lost, []))
    _ = beams |> Enum.map(&Task.async(Beam, :stop, [&1])) |> Task.await_many(:infinity)
    [{side, ms}, {:"#{side}_cuts", div(length(losses), 2)}]
  end

  defp form(beams, child) do
    at = Encounters.now() + @notice_ms + @notice_per_node_ms * length(beams)
    _ = all(beams, Member, :begin, [[child], at])
    await_names(beams, at + @within_ms) - at
  end

  # A node that was done may have lost a peer while the others went on.
  defp await_names(beams, deadline) do
    peers = length(beams) - 1
    done_at = Enum.max(all(beams, Member, :await_names, [peers, deadline]))

    if done_at == deadline or Enum.all?(all(beams, Member, :has_names?, [peers])),
      do: done_at,
      else: await_names(beams, deadline)
  end

  defp all(beams, module, function, arguments),
    do: Beam.call_all(beams, module, function, arguments, 3 * @within_ms)
end
