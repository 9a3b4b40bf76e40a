defmodule NativeGossip.Bench.Everyday do
  @moduledoc """
  What `bin/bench everyday` measures: how long the actions of `NativeGossip.Dev.Everyday` take
  with the child, and with plain Erlang. The two take turns.
  """
  @behaviour NativeGossip.Bench.Benchmark

  alias NativeGossip.Bench.{Benchmark, Table}
  alias NativeGossip.Dev.{Everyday, Network}

  @impl true
  @spec about() :: Benchmark.about()
  def about do
    text = "connect, call, disconnect and stop, with the child and with plain Erlang (needs root)"
    %{name: "everyday", text: text, arguments: [rounds: 3], examples: [], root: true}
  end

  @impl true
  @spec run(Benchmark.arguments()) :: Table.t()
  def run(%{rounds: rounds}) do
    rows =
      for carrier <- [:tcp, :tls], fate <- Everyday.fates(), row <- rows(carrier, fate, rounds) do
        row
      end

    %Table{
      name: "everyday",
      title: "Milliseconds for an everyday action, median (all rounds)",
      columns: [
        carrier: "carrier",
        peer: "the peer is",
        action: "action",
        child: "with the child",
        erlang: "plain Erlang"
      ],
      rows: rows
    }
  end

  defp rows(carrier, fate, rounds) do
    Benchmark.progress("#{carrier}, #{fate}")

    times =
      for _round <- 1..rounds,
          side <- [:child, :erlang],
          {action, _outcome, ms} <- measure(side, fate, carrier) do
        {action, side, ms}
      end

    for action <- Everyday.actions() do
      runs = fn side -> %{runs: for({^action, ^side, ms} <- times, do: ms)} end

      %{
        carrier: "#{carrier}",
        peer: "#{fate}",
        action: "#{action}",
        child: runs.(:child),
        erlang: runs.(:erlang)
      }
    end
  end

  defp measure(side, fate, carrier) do
    {:ok, network} = Network.start()
    folder = Path.join(System.tmp_dir!(), "everyday-#{System.pid()}")

    # The hosts' programs end with this task.
    results =
      Task.await(Task.async(Everyday, :run, [network, side, fate, carrier, folder]), :infinity)

    [] = Network.stop(network)
    _files = File.rm_rf!(folder)
    results
  end
end
