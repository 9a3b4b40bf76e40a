defmodule NativeGossip.Bench do
  @moduledoc """
  What `bin/bench` runs: the list of all benchmarks, and what they are called with.
  """
  alias NativeGossip.Bench
  alias NativeGossip.Bench.{Benchmark, Machine, Plots, Table}
  alias NativeGossip.Dev.Isolation

  @benchmarks [
    Bench.Recovery,
    Bench.Connect,
    Bench.Everyday,
    Bench.Formation,
    Bench.Heartbeats,
    Bench.Peers,
    Bench.Idle,
    Bench.Flood,
    Bench.Discovery
  ]

  @doc "All benchmarks, in the order in which they run."
  @dialyzer {:no_underspecs, all: 0}
  @spec all :: [module, ...]
  def all, do: @benchmarks

  @doc """
  Runs one benchmark, or all of them with their defaults, and prints their tables.

  `--write` writes them as JSON too, and `plots` makes pictures of what was written.
  """
  @spec main([String.t()]) :: :ok
  def main(argv) do
    case parse(argv) do
      :help ->
        IO.puts(usage())

      :plots ->
        Plots.draw()

      {:run, runs, write?} ->
        :ok = Isolation.setup()
        runs = Enum.filter(runs, fn {module, _} -> may_run?(module) end)
        runs |> Enum.flat_map(fn {module, _} -> module.about().examples end) |> build()
        Enum.each(runs, fn {module, arguments} -> measure(module, arguments, write?) end)

      {:wrong, what} ->
        IO.puts(:stderr, "bin/bench: #{what}\n\n#{usage()}")
        System.halt(2)
    end
  end

  @doc "What a command line asks for."
  @spec parse([String.t()]) ::
          :help
          | :plots
          | {:run, [{module, Benchmark.arguments()}], write? :: boolean}
          | {:wrong, String.t()}
  def parse(argv) do
    switches = [help: :boolean, write: :boolean] ++ switches(argv)
    {flags, words, unknown} = OptionParser.parse(argv, strict: switches, aliases: [h: :help])
    {write?, flags} = Keyword.pop(flags, :write, false)

    cond do
      flags[:help] -> :help
      unknown != [] -> {:wrong, "what is #{elem(hd(unknown), 0)}?"}
      words == ["plots"] -> :plots
      true -> parse_words(words, flags, write?)
    end
  end

  defp switches(argv) do
    for module <- all(),
        module.about().name in argv,
        switch <- own_switches(module.about()),
        do: switch
  end

  defp own_switches(about), do: Map.get(about, :switches, [])

  defp parse_words([], _flags, write?) do
    {:run, for(module <- all(), do: {module, defaults(module)}), write?}
  end

  defp parse_words([name | words], flags, write?) do
    with {:ok, module} <- find(name),
         {:ok, numbers} <- numbers(words),
         {:ok, arguments} <- arguments(module.about(), numbers) do
      {:run, [{module, Enum.into(flags, arguments)}], write?}
    end
  end

  defp defaults(module), do: Map.new(module.about().arguments)

  defp may_run?(module) do
    may? = not Map.has_key?(module.about(), :root) or System.cmd("id", ["-u"]) == {"0\n", 0}
    unless may?, do: Benchmark.progress("#{module.about().name} is left out: it needs root")
    may?
  end

  defp find(name) do
    case Enum.find(all(), &(&1.about().name == name)) do
      nil -> {:wrong, "what is #{name}?"}
      module -> {:ok, module}
    end
  end

  defp numbers(words) do
    case Enum.find(words, &(not (&1 =~ ~r/\A[1-9][0-9]*\z/))) do
      nil -> {:ok, Enum.map(words, &String.to_integer/1)}
      word -> {:wrong, "what is #{word}?"}
    end
  end

  defp arguments(about, numbers) do
    {arguments, rest} =
      Enum.map_reduce(about.arguments, numbers, fn
        {key, default}, [] -> {{key, default}, []}
        {key, default}, rest when is_list(default) -> {{key, rest}, []}
        {key, _default}, [number | rest] -> {{key, number}, rest}
      end)

    if rest == [],
      do: {:ok, Map.new(arguments)},
      else: {:wrong, "#{about.name} takes at most #{length(about.arguments)} numbers"}
  end

  @doc "How it is called."
  @spec usage :: String.t()
  def usage do
    """
    bin/bench [--write] [NAME [NUMBER...]]

    Measures on this machine, and prints tables: one benchmark, or all of them.
    With --write also to docs/performance/, of which `bin/bench plots` makes pictures.

    #{Enum.map_join(all(), "\n", &usage(&1.about()))}
    """
  end

  defp usage(about), do: "  #{words(about)}\n      #{about.text}"

  defp words(about),
    do:
      about.name <>
        Enum.map_join(about.arguments, fn {key, default} -> argument(key, default) end)

  defp argument(key, default) when is_list(default),
    do: " [#{String.upcase("#{key}")}... (#{Enum.join(default, " ")})]"

  defp argument(key, default), do: " [#{String.upcase("#{key}")} (#{default})]"

  @doc "The command that runs a benchmark with these arguments."
  @spec command(Benchmark.about(), Benchmark.arguments()) :: String.t()
  def command(about, arguments) do
    numbers = for {key, _} <- about.arguments, do: arguments |> Map.fetch!(key) |> List.wrap()
    path = if Benchmark.stock?(), do: ["LIBCLUSTER_PATH=../libcluster"], else: []

    flags =
      arguments
      |> Map.take(Keyword.keys(own_switches(about)))
      |> Enum.sort()
      |> OptionParser.to_argv()

    Enum.join(path ++ ["bin/bench", about.name] ++ flags ++ List.flatten(numbers), " ")
  end

  defp build(examples) do
    chosen = examples |> Enum.uniq() |> Enum.flat_map(&["--example", &1])

    build = ~w(build --quiet --release --locked --workspace) ++ chosen
    _ = if chosen != [], do: {_, 0} = System.cmd("cargo", build, into: IO.stream(:stdio, :line))
    :ok
  end

  defp measure(module, arguments, write?) do
    about = module.about()
    Benchmark.progress(about.name)

    # Afterwards, the load would include the benchmark's own.
    machine = Machine.facts()

    for table <- arguments |> module.run() |> List.wrap() do
      table = %{table | command: command(about, arguments)}
      IO.puts(Table.text(table))
      if write?, do: IO.puts("written to #{Table.write(table, machine)}\n")
    end
  end
end
