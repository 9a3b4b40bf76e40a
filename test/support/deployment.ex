defmodule NativeGossip.Test.Deployment do
  @moduledoc "Follows the README and Deploying, with the files and commands that stand there."

  alias NativeGossip.Dev.Network.Host
  alias NativeGossip.Test.{Manual, Release}

  @readme "README.md"
  @deploying "docs/deploying.md"

  @typedoc "The command line that runs a shell script on a host, in the release's folder."
  @type shell :: [String.t()]

  @doc "Makes a new project in the folder, with these options beside the secret, and further children. Returns the folder of its release."
  @spec build(Path.t(), :topology | :child, options :: [String.t()], children :: String.t()) ::
          Path.t()
  def build(folder, way, options, children \\ "") do
    run!(folder, "mix new --sup my_app")
    project = Path.join(folder, "my_app")

    dependency = String.replace(Manual.block(@readme, "mix.exs"), "../native_gossip", File.cwd!())
    insert(project, "mix.exs", "defp deps do\n    [\n", dependency)
    add_child(project, children)

    set_up(
      project,
      way,
      &String.replace(&1, "secret: ", Enum.join(options ++ ["secret: "], ", "))
    )

    run!(project, Manual.block(@deploying, "once, for a new cluster"))
    run!(project, "mix release.init")
    flags = Manual.block(@deploying, "rel/vm.args.eex")
    File.write!("#{project}/rel/vm.args.eex", flags, [:append])

    release = Release.make(folder, "my_app", project)
    File.cp!("#{project}/my_app.env", "#{release}/my_app.env")
    release
  end

  defp set_up(project, :topology, add_options) do
    File.mkdir_p!("#{project}/config")

    for file <- ["config/config.exs", "config/runtime.exs"],
        do: File.write!("#{project}/#{file}", add_options.(Manual.block(@readme, file)))

    add_child(project, Manual.block(@readme, "lib/my_app/application.ex, with a topology"))
  end

  defp set_up(project, :child, add_options),
    do: add_child(project, add_options.(Manual.block(@readme, "lib/my_app/application.ex")))

  defp add_child(project, code),
    do: insert(project, "lib/my_app/application.ex", "children = [\n", code)

  defp insert(project, file, line, code) do
    [before, rest] = String.split(File.read!("#{project}/#{file}"), line)
    File.write!("#{project}/#{file}", [before, line, code, rest])
  end

  defp run!(folder, script) do
    libcluster = System.get_env("LIBCLUSTER_PATH", Path.expand("test/stand_ins/libcluster"))
    env = [{"LIBCLUSTER_PATH", libcluster}, {"LD_LIBRARY_PATH", nil}]
    {_, 0} = System.cmd("sh", ["-ec", script], cd: folder, env: env, stderr_to_stdout: true)
    :ok
  end

  @doc "The option for a cloud, with the network of the tests."
  @spec seeds :: String.t()
  def seeds do
    [option] = Regex.run(~r/seeds: \[.+?\]/, File.read!(@deploying))

    # The third host doesn't exist, which would be a warning.
    option |> String.replace(~s(, "10.0.0.7"), "") |> String.replace("10.0.0.", "10.77.0.")
  end

  @doc "Copies the release to a host, which only knows its own name, `roomNUMBER`."
  @spec install(Path.t(), Host.t()) :: shell
  def install(release, host) do
    name = "room#{host.number}"

    [copy, hosts] =
      for suffix <- ["", ".hosts"], do: Path.join(Path.dirname(release), name <> suffix)

    _files = File.cp_r!(release, copy)
    File.write!(hosts, "127.0.0.1 localhost\n127.0.1.1 #{name}\n")

    script = ~s(echo #{name} >/proc/sys/kernel/hostname; cd "$0"; eval "$1")
    Host.with_hosts_file(host, hosts).enter ++ ["unshare", "--uts", "sh", "-ec", script, copy]
  end

  @doc "With `exec`, the port's process is the node itself."
  @spec start(shell, Release.environment()) :: port
  def start(shell, environment \\ []) do
    script = String.replace(Manual.block(@deploying, "on each host"), "bin/", "exec bin/")
    Release.open(shell ++ [script], environment)
  end

  @doc "What the command for the map prints."
  @spec check(shell) :: String.t()
  def check([program | arguments]) do
    script = Manual.block(@deploying, "on any host")
    elem(System.cmd(program, arguments ++ [script], stderr_to_stdout: true), 0)
  end
end
