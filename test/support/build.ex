defmodule NativeGossip.Test.Build do
  @moduledoc """
  For tests that run `mix` in this project. Mix may write to the build folder, which the other tests load code from, and
  its lock doesn't reach into another network namespace.
  """

  @doc "Copies the build into this folder. Returns the environment in which Mix uses the copy."
  @spec copy(Path.t()) :: [{String.t(), String.t()}]
  def copy(folder) do
    build = Path.join(folder, "build")
    {_, 0} = System.cmd("cp", ["-RLp", Mix.Project.build_path(), build])
    [{"MIX_ENV", "test"}, {"MIX_BUILD_PATH", build}]
  end
end
