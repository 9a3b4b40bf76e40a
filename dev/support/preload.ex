defmodule NativeGossip.Dev.Preload do
  @moduledoc """
  Loading code is most of what a test's node costs, and is cheaper in batches than module by
  module.

  One node shows which modules a start needs, and which a topology adds. Those for connections are
  still loaded on demand, as under `iex -S mix`.
  """

  @typedoc "`boot_file` is for the flag `-boot`."
  @type t :: %{boot_file: Path.t(), for_topology: [module]}

  @typedoc """
  Returns the modules that a node has loaded after its start, and after that of a topology.
  """
  @type scout :: (... -> {[module], [module]})

  @in_boot_path [:kernel, :stdlib, :elixir, :logger]

  # Erlang's own boot file loads these for its shell.
  @unused [:c, :erl_eval, :erl_lint]

  @doc "Calls `scout` the first time. Other callers wait for that."
  @spec get(scout) :: t
  def get(scout) do
    _started_or_running = Agent.start(fn -> learn(scout) end, name: __MODULE__)
    Agent.get(__MODULE__, & &1, :infinity)
  end

  defp learn(scout) do
    {started, with_topology} = scout.()
    bootable = Enum.flat_map(@in_boot_path, &Application.spec(&1, :modules)) -- @unused
    boot_file = write_boot_file(Enum.filter(started, &(&1 in bootable)))
    %{boot_file: boot_file, for_topology: with_topology -- started}
  end

  # Outside a release, Erlang only follows a boot file's first `primLoad`.
  defp write_boot_file(modules) do
    original = File.read!(Path.join(:code.root_dir(), "bin/no_dot_erlang.boot"))
    {:script, name, steps} = :erlang.binary_to_term(original)
    steps = List.keyreplace(steps, :primLoad, 0, {:primLoad, modules})

    file = Path.expand("tmp/nodes-#{System.pid()}.boot")
    File.mkdir_p!(Path.dirname(file))
    File.write!(file, :erlang.term_to_binary({:script, name, steps}))
    System.at_exit(fn _status -> File.rm(file) end)
    Path.rootname(file)
  end
end
