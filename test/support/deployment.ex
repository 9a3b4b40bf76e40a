defmodule NativeGossip.Test.Deployment do
  @moduledoc "Follows the README and Deploying, with the files and commands that stand there."

  alias NativeGossip.Dev.Network.Host
  alias NativeGossip.Test.{Manual, Release}

  @readme "README.md"
  @deploying "docs/deploying.md"

  @typedoc """
  A host's folder in place of /opt/my_app, its copy of the archive, and the command line that runs
  a shell script on that host.
  """
  @type server :: %{root: Path.t(), archive: Path.t(), shell: [String.t()]}

  @doc """
  Makes a new project in the folder, with these options beside the secret, and further children.
  Returns the folder with its archive and its env file.
  """
  @spec build(Path.t(), :topology | :child, options :: [String.t()], children :: String.t()) ::
          Path.t()
  def build(folder, way, options, children \\ "") do
    run!(folder, "mix new --sup my_app")
    project = Path.join(folder, "my_app")

    dependency = from_checkout(Manual.block(@readme, "mix.exs"))
    insert(project, "mix.exs", "defp deps do\n    [\n", dependency)
    add_child(project, children)

    set_up(
      project,
      way,
      &String.replace(&1, "secret: ", Enum.join(options ++ ["secret: "], ", "))
    )

    run!(project, Manual.block(@deploying, "once, for a new cluster"))
    run!(project, "mix release.init")

    for file <- ["rel/vm.args.eex", "rel/remote.vm.args.eex"],
        do: File.write!("#{project}/#{file}", Manual.block(@deploying, file), [:append])

    # All tests share one build, so `Release` stands in for the block up to `mix release`.
    _release = Release.make("#{project}/_build/prod/rel", "my_app", project)
    commands = Manual.block(@deploying, "for each deploy, in your project")
    run!(project, String.replace(commands, ~r/.*mix release[^\n]*/s, ""))
    project
  end

  @doc "Puts this checkout in place of a dependency's source, which may be a path or Hex."
  @spec from_checkout(dependency :: String.t()) :: String.t()
  def from_checkout(dependency) do
    [name, _source] = String.split(dependency, ",", parts: 2)
    "#{name}, path: #{inspect(File.cwd!())}}\n"
  end

  defp set_up(project, :topology, add_options) do
    File.mkdir_p!("#{project}/config")

    for file <- ["config/config.exs", "config/runtime.exs"],
        do: File.write!("#{project}/#{file}", add_options.(Manual.block(@readme, file)))

    add_child(project, first_child("lib/my_app/application.ex, with a topology"))
  end

  defp set_up(project, :child, add_options),
    do: add_child(project, add_options.(first_child("lib/my_app/application.ex")))

  defp first_child(title) do
    [_, line] = Regex.run(~r/^children = \[\n(.+\n)/m, Manual.block(@readme, title))
    line
  end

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

  @doc """
  Deploys the project for the first time, to a host that only knows its own name, `roomNUMBER`.
  Its files go into `folder`.
  """
  @spec install(Path.t(), Host.t(), folder :: Path.t()) :: server
  def install(project, host, folder) do
    name = "room#{host.number}"

    [root, hosts] = for suffix <- ["", ".hosts"], do: Path.join(folder, name <> suffix)

    File.write!(hosts, "127.0.0.1 localhost\n127.0.1.1 #{name}\n")
    File.mkdir!(root)
    Enum.each(~w(my_app.env my_app.tar.gz), &File.cp!("#{project}/#{&1}", "#{root}/#{&1}"))

    script = ~s(echo #{name} >/proc/sys/kernel/hostname; cd "$0"; eval "$1")

    shell =
      Host.with_hosts_file(host, hosts).enter ++
        ["unshare", "--uts", "sh", "-ec", script, root]

    server = %{root: root, archive: "#{root}/my_app.tar.gz", shell: shell}
    :restart = deploy(server, "20261230-100000")
    server
  end

  @doc """
  Runs the commands of a deploy at this time. The caller stands in for systemd, so the result says
  whether they ask for a restart.
  """
  @spec deploy(server, time :: String.t()) :: :restart | :failed
  def deploy(server, time) do
    commands =
      @deploying
      |> Manual.block("for each deploy, on each host")
      |> String.replace("chgrp -R my_app", "chgrp -R $(id -g)")

    switch(server, "date() { echo #{time}; }\n" <> commands)
  end

  @doc "Goes back to the first deploy, with the result of `deploy/2`."
  @spec go_back(server) :: :restart | :failed
  def go_back(server), do: switch(server, Manual.block(@deploying, "to go back"))

  defp switch(server, script) do
    {printed, _status} = run(server, ~s(systemctl\(\) { echo "systemctl $*"; }\n) <> script)
    if printed =~ "systemctl restart my_app", do: :restart, else: :failed
  end

  @doc """
  Starts the node with the paths of the manual's unit. With `exec`, the port's process is the node
  itself.
  """
  @spec start(server, Release.environment()) :: port
  def start(server, environment \\ []) do
    unit = Manual.block(@deploying, "/etc/systemd/system/my_app.service")

    [file, command] =
      for key <- ~w(EnvironmentFile ExecStart), do: hd(Regex.run(~r"^#{key}=\K/.+"m, unit))

    Release.open(command(server, "set -a; . #{file}; exec #{command}"), environment)
  end

  @doc "Whether the manual's check passes."
  @spec ready?(server) :: boolean
  def ready?(server), do: match?({_, 0}, run(server, Manual.block(@deploying, "on any host")))

  @doc "What the command for the map prints in the shell of that check."
  @spec map(server) :: String.t()
  def map(server) do
    shell = String.replace(Manual.block(@deploying, "on any host"), ~r/.* rpc .*/, "")
    elem(run(server, shell <> Manual.block(@deploying, "the map")), 0)
  end

  @doc "The ports that the manual's command shows on a host."
  @spec listening(Host.t()) :: [:inet.port_number()]
  def listening(%Host{enter: [program | arguments]}) do
    {printed, 0} =
      System.cmd(
        program,
        arguments ++ ["sh", "-c", Manual.block(@deploying, "the ports that listen")]
      )

    :lists.usort(for [_, port] <- Regex.scan(~r/:(\d+) /, printed), do: String.to_integer(port))
  end

  defp run(server, script) do
    [program | arguments] = command(server, script)
    System.cmd(program, arguments, stderr_to_stdout: true)
  end

  defp command(server, script),
    do: server.shell ++ [String.replace(script, "/opt/my_app", "'#{server.root}'")]
end
