defmodule NativeGossip.Test.Manual do
  @moduledoc "The recipes of the manual, so that tests run them as they stand there."

  alias NativeGossip.Dev.Beam

  @doc "The code block of a page whose first line is a comment with this title."
  @spec block(Path.t(), String.t()) :: String.t()
  def block(page, title) do
    [_, text] = Regex.run(~r/^```\w+\n([%#] #{Regex.escape(title)}\n.*?)^```/ms, File.read!(page))
    text
  end

  @doc """
  Compiles a recipe once for many nodes, because loading the compiler would double the cost of
  each.
  """
  @spec compile(code :: String.t()) :: [{module, binary}]
  def compile(code) do
    beam = Beam.start_link(applications: [])
    modules = Beam.call(beam, Code, :compile_string, [code])
    Beam.stop(beam)
    modules
  end

  @spec load(Beam.t(), [{module, binary}]) :: :ok
  def load(beam, modules) do
    :ok =
      Beam.call(beam, :code, :atomic_load, [
        for({name, code} <- modules, do: {name, ~c"manual", code})
      ])
  end
end
