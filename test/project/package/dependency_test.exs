defmodule NativeGossip.Project.Package.DependencyTest do
  @moduledoc """
  A project that has fetched the package. Mix compiles such a dependency only once, as one from
  Hex.
  """
  use ExUnit.Case, async: true

  alias NativeGossip.Test.Release

  @moduletag :slow

  @stand_in Path.expand("test/stand_ins/libcluster")

  # A second system, whose library is a dummy.
  @other "armv7-unknown-linux-gnueabihf"

  setup_all do
    folder = Release.folder("dependency")
    {_, 0} = System.cmd(Path.expand("bin/package"), [folder, "host"], stderr_to_stdout: true)

    checksum = Base.encode16(:crypto.hash(:sha256, "dummy"), case: :lower)

    script = """
    printf dummy >precompiled/#{@other}
    echo "#{checksum}  #{@other}" >>precompiled/SHA256SUMS
    git init -q && git add -A && git -c user.name=test -c user.email=test commit -qm package
    """

    {_, 0} =
      System.cmd("sh", ["-ec", script], cd: "#{folder}/native_gossip", stderr_to_stdout: true)

    project = Path.join(folder, "app")
    File.mkdir_p!("#{project}/lib")

    File.write!("#{project}/mix.exs", """
    defmodule App.MixProject do
      use Mix.Project

      def project do
        deps = [{:native_gossip, git: #{inspect(folder <> "/native_gossip")}}]
        [app: :app, version: "0.1.0", escript: [main_module: App], deps: deps]
      end
    end
    """)

    File.write!("#{project}/lib/app.ex", """
    defmodule App do
      def main(_), do: IO.puts(NativeGossip.Native.load_error() || "it is loaded")
    end
    """)

    run!(project, "mix deps.get && CARGO_BUILD_TARGET=#{@other} mix compile")
    %{project: project}
  end

  defp run!(project, command) do
    env = [
      {"MIX_ENV", "prod"},
      # The library is compiled twice, and hardly runs.
      {"ERL_COMPILER_OPTIONS", "[no_ssa_opt]"},
      {"MIX_BUILD_ROOT", nil},
      {"LIBCLUSTER_PATH", System.get_env("LIBCLUSTER_PATH", @stand_in)}
    ]

    {output, status} =
      System.cmd("sh", ["-c", command], cd: project, env: env, stderr_to_stdout: true)

    assert status == 0, output
    output
  end

  defp start(project), do: run!(project, "mix run -e 'App.main([])'")

  test "a library for another system is refused with both systems and a command that helps",
       %{project: project} do
    error = start(project)

    assert error =~
             "built for #{@other}, and this is #{:erlang.system_info(:system_architecture)}"

    [_, command] = Regex.run(~r/`(mix .+?)`/, error)
    run!(project, "env -u MIX_ENV #{command}")
    assert start(project) =~ "it is loaded"
  end

  test "reading mix.exs with another target leaves the build as it is", %{project: project} do
    files = fn -> Path.wildcard("#{project}/_build/prod/lib/native_gossip/{ebin,priv}/**") end
    assert [_ | _] = before = files.()
    run!(project, "TARGET_OS=windows mix run --no-compile --no-deps-check --no-start -e :ok")
    assert files.() == before
  end

  test "an escript says that it needs to be a release", %{project: project} do
    assert run!(project, "mix escript.build && ./app") =~ ~r/escript can't load a NIF.*release/
  end
end
