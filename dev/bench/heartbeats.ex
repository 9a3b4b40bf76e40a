defmodule NativeGossip.Bench.Heartbeats do
  @moduledoc """
  What `bin/bench heartbeats` measures: the CPU time that a heartbeat of a connected peer costs
  the whole VM that receives it, sealed, and sealed and signed.

  Beside it stands a program that does nothing but receive, packet by packet. All of them take
  turns within a round, so that what else the machine does falls on all. What a VM does without
  heartbeats is taken off.
  """
  @behaviour NativeGossip.Bench.Benchmark

  alias NativeGossip.Bench.{Benchmark, Listener, Table}

  @rounds 3

  # Heartbeats a second, and of these at once: what a kernel buffers, and one after the other.
  @rates [{20_000, 64}, {200, 1}]

  # What an implementation in Elixir keeps up with.
  @elixir_rate 1_000

  @impl true
  def about do
    %{
      name: "heartbeats",
      text: "CPU per heartbeat, in bursts and one at a time",
      arguments: [peers: 100, seconds: 5],
      examples: ["heartbeats"]
    }
  end

  # What a column measures: who listens, and to what.
  defp columns do
    [recvfrom: {:recvfrom, :signed}, sealed: {:ours, :sealed}, signed: {:ours, :signed}] ++
      if(Benchmark.stock?(), do: [stock: {:stock, :sealed}], else: [])
  end

  @impl true
  def run(%{peers: peers, seconds: seconds}) do
    columns = columns()
    kinds = columns |> Enum.map(fn {_, {kind, _}} -> kind end) |> Enum.uniq()
    listeners = Map.new(kinds, &{&1, Listener.start(&1, peers)})
    rows = for rate <- @rates, do: row(columns, listeners, rate, seconds)
    Enum.each(listeners, fn {_, listener} -> Listener.stop(listener) end)
    table(rows, peers, seconds)
  end

  defp row(columns, listeners, {per_second, at_once}, seconds) do
    rounds =
      for round <- 1..@rounds do
        Benchmark.progress("#{per_second} a second, round #{round} of #{@rounds}")
        idle = listeners |> Map.values() |> Listener.idle(seconds)

        Map.new(columns, fn {column, {kind, form}} ->
          listener = listeners[kind]
          numbers = [rate(kind, per_second), at_once, seconds]
          {column, Listener.cost(listener, form, numbers, idle[listener])}
        end)
      end

    runs =
      Map.new(columns, fn {column, _} -> {column, %{runs: Enum.map(rounds, & &1[column])}} end)

    Map.merge(runs, %{
      rate: "#{per_second}/s, #{at_once} at once",
      signed_recvfrom: Table.ratio(runs.signed, runs.recvfrom),
      signed_sealed: Table.ratio(runs.signed, runs.sealed),
      stock_sealed: runs[:stock] && Table.ratio(runs.stock, runs.sealed)
    })
  end

  defp rate(:stock, per_second), do: min(per_second, @elixir_rate)
  defp rate(_kind, per_second), do: per_second

  defp table(rows, peers, seconds) do
    %Table{
      name: "heartbeats",
      title:
        "CPU of the whole VM for a heartbeat of one of #{peers} peers, µs: " <>
          "median of #{@rounds} rounds of " <>
          "#{seconds} s (all rounds)",
      note: "At most #{@elixir_rate} a second to the stock strategy.",
      columns: [
        rate: "rate",
        recvfrom: "bare recvfrom",
        sealed: "sealed",
        signed: "signed",
        stock: "stock, sealed",
        signed_recvfrom: "signed / recvfrom",
        signed_sealed: "signed / sealed",
        stock_sealed: "stock / sealed"
      ],
      rows: rows
    }
  end
end
