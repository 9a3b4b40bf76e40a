defmodule NativeGossip.Test.LastRelease do
  @moduledoc "Builds the last release from git's history, so that tests can run it."

  @commit "0bc545b8"

  @doc "Why the last release can't be built, or nil. This is for the tag `:skip`."
  @spec missing :: String.t() | nil
  def missing do
    found? =
      System.find_executable("git") != nil and
        match?({_, 0}, System.cmd("git", ["cat-file", "-e", @commit], stderr_to_stdout: true))

    if not found?, do: "the last release needs commit #{@commit}: run `git fetch --unshallow`"
  end

  @doc """
  Returns the folder of its application, and the option `:code` with which a
  `NativeGossip.Dev.Beam` runs it. Only the first call takes long.
  """
  @spec build :: %{folder: Path.t(), code: [Path.t()]}
  def build do
    # All versions of Erlang share the sources, and with them the build of the Rust library.
    sources = Path.expand("_build/last_release/#{@commit}")
    build = Path.join(Path.dirname(Mix.Project.build_path()), "release_#{@commit}")
    if not File.dir?(sources), do: check_out(sources)

    libcluster = System.get_env("LIBCLUSTER_PATH", Path.expand("test/stand_ins/libcluster"))
    env = [{"MIX_ENV", "prod"}, {"MIX_BUILD_PATH", build}, {"LIBCLUSTER_PATH", libcluster}]
    {_, 0} = System.cmd("mix", ["compile"], cd: sources, env: env, stderr_to_stdout: true)

    folder = Path.join(build, "lib/native_gossip")
    %{folder: folder, code: [Path.join(folder, "ebin"), copy_helpers(build)]}
  end

  # The folder only gets its name once it is complete.
  defp check_out(sources) do
    script = ~S(mkdir -p "$1.part" && git archive "$0" | tar -xC "$1.part" && mv "$1.part" "$1")
    {_, 0} = System.cmd("bash", ["-o", "pipefail", "-c", script, @commit, sources])
    :ok
  end

  # Its nodes need today's test helpers, but must not find any other module of today.
  defp copy_helpers(build) do
    helpers = Path.join(build, "helpers")
    ebin = Mix.Project.compile_path()
    File.mkdir_p!(helpers)

    for file <- File.ls!(ebin),
        file =~ ~r/^Elixir.NativeGossip.(Dev|Test)\./,
        do: File.cp!(Path.join(ebin, file), Path.join(helpers, file))

    helpers
  end
end
