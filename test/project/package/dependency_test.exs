defmodule NativeGossip.Project.Package.DependencyTest do
  @moduledoc "A project that has fetched the package. Mix compiles such a dependency only once, as one from Hex."
  use ExUnit.Case, async: true

  @moduletag :slow

  @library "_build/prod/lib/native_gossip/priv/native/native_gossip_nif.so"
  @stand_in Path.expand("test/stand_ins/libcluster")

  # A second system, whose library is a dummy.
  @other "x86_64-apple-darwin"

  setup_all do
    folder = Path.expand("tmp/dependency")
    File.rm_rf!(folder)
    on_exit(fn -> File.rm_rf!(folder) end)
    {_, 0} = System.cmd(Path.expand("bin/package"), [folder, "host"], stderr_to_stdout: true)

    script = """
    (cd precompiled && printf dummy >#{@other} && sha256sum #{@other} >>SHA256SUMS)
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

    run!(project, "mix deps.get && mix compile")
    %{project: project}
  end

  defp run!(project, command) do
    env = [
      {"MIX_ENV", "prod"},
      {"MIX_BUILD_ROOT", nil},
      {"LIBCLUSTER_PATH", System.get_env("LIBCLUSTER_PATH", @stand_in)}
    ]

    {output, status} =
      System.cmd("sh", ["-c", command], cd: project, env: env, stderr_to_stdout: true)

    assert status == 0, output
    output
  end

  defp start(project), do: run!(project, "mix run -e 'App.main([])'")

  test "a build notices another target, and a missing library", %{project: project} do
    library = Path.join(project, @library)
    run!(project, "CARGO_BUILD_TARGET=#{@other} mix compile")
    assert File.read!(library) == "dummy"
    assert start(project) =~ "it is loaded"
    refute start(project) =~ "==> native_gossip"

    File.rm!(library)
    assert start(project) =~ "it is loaded"
  end

  test "a library from source stays while the target does", %{project: project} do
    library = Path.join(project, @library)
    on_exit(fn -> File.rm!(library) end)

    File.write!("#{project}/built.so", "from source")
    artifact = ~s("name":"native_gossip_nif","filenames":["#{project}/built.so"])
    File.write!("#{project}/cargo", "#!/bin/sh\necho '#{artifact}'\n")
    File.chmod!("#{project}/cargo", 0o755)

    run!(
      project,
      ~S(PATH="$PWD:$PATH" NATIVE_GOSSIP_BUILD=1 mix deps.compile native_gossip --force)
    )

    run!(project, "TARGET_ARCH=amd64 mix compile")
    assert File.read!(library) == "from source"
  end

  test "the command in the load error works without MIX_ENV", %{project: project} do
    File.write!(Path.join(project, @library), "no library")
    [_, command] = Regex.run(~r/`(mix .+?)`/, start(project))

    run!(project, "env -u MIX_ENV #{command}")
    assert start(project) =~ "it is loaded"
  end

  test "an escript says that it needs to be a release", %{project: project} do
    assert run!(project, "mix escript.build && ./app") =~ ~r/escript can't load a NIF.*release/
  end
end
