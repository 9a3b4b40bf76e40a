defmodule NativeGossip.Bench.Plots do
  @moduledoc """
  Pictures of what `bin/bench --write` wrote: gnuplot draws each file of `dev/bench/plots`, and jq
  reads the JSON for it.
  """

  @doc "Draws all of them into docs/performance."
  @spec draw :: :ok
  def draw do
    for plot <- "dev/bench/plots/*.gp" |> Path.wildcard() |> Enum.sort() do
      picture = Path.join("docs/performance", Path.basename(plot, ".gp") <> ".svg")
      # If gnuplot wrote the file itself, a failure would leave it empty.
      {svg, 0} = System.cmd("gnuplot", ["dev/bench/plots/style.gpi", plot])
      File.write!(picture, svg)
      IO.puts("drawn: #{picture}")
    end

    :ok
  end
end
