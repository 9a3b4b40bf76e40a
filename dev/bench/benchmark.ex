defmodule NativeGossip.Bench.Benchmark do
  @moduledoc """
  A benchmark is a module that says what it is (`c:about/0`) and returns tables (`c:run/1`). Each
  figure in them is compared with something that was measured in the same run.
  """

  @typedoc """
  An argument is a positive integer. One whose default is a list takes all numbers that are left.

  `examples` are the programs in `native/*/examples` that it needs. One that needs `root` is left
  out without it. `switches` are as for `OptionParser`, and are among the arguments if they were
  given.
  """
  @type about :: %{
          :name => String.t(),
          :text => String.t(),
          :arguments => [{atom, pos_integer | [pos_integer]}],
          :examples => [String.t()],
          optional(:switches) => keyword,
          optional(:root) => true
        }

  @type arguments :: %{atom => boolean | pos_integer | [pos_integer]}

  @doc """
  What it is called, what it measures in one sentence, and its arguments with their defaults.
  """
  @callback about :: about

  @doc "Measures. What it says meanwhile goes through `progress/1`."
  @callback run(arguments) :: NativeGossip.Bench.Table.t() | [NativeGossip.Bench.Table.t()]

  @doc """
  Whether the real stock strategy is available: with `LIBCLUSTER_PATH`, or libcluster from Hex.
  """
  @spec stock? :: boolean
  def stock? do
    _ = Application.load(:libcluster)
    Application.spec(:libcluster, :description) != ~c"stand-in"
  end

  @doc "Prints what is being measured."
  @spec progress(String.t()) :: :ok
  def progress(text), do: IO.puts(:stderr, "bin/bench: #{text}")
end
