defmodule NativeGossip.Test.Build do
  @moduledoc """
  For tests that run `mix` in this project. Mix may write to the build folder, which the other
  tests load code from, and its lock doesn't reach into another network namespace.
  """

  @doc "Copies the build into this folder. Returns the environment in which Mix uses the copy."
  @spec copy(Path.t()) :: [{String.t(), String.t()}]
  def copy(folder) do
    build = Path.join(folder, "build")
    {_, 0} = System.cmd("cp", ["-RLp", Mix.Project.build_path(), build])
    remove_erlang_manifests(build)
    [{"MIX_ENV", "test"}, {"MIX_BUILD_PATH", build}]
  end

  # They list the modules of an Erlang dependency, such as telemetry, by their paths in the
  # original build. Mix would delete those files as leftovers.
  defp remove_erlang_manifests(build) do
    libraries = Path.join(build, "lib")

    Enum.each(File.ls!(libraries), fn library ->
      File.rm_rf!(Path.join([libraries, library, ".mix/compile.erlang"]))
    end)
  end
end
