defmodule NativeGossip.Project.Release.MnesiaTest do
  @moduledoc "The manual's recipe for Mnesia in a release on two hosts, from its first start."
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.Lan
  alias NativeGossip.Test.{Manual, Release}

  @moduletag :tmp_dir
  @moduletag timeout: 600_000

  @page "docs/application.md"

  @dependency """
  defmodule Memento.MixProject do
    use Mix.Project
    def project, do: [app: :memento, version: "0.5.0"]
    def application, do: [extra_applications: [:mnesia]]
  end
  """

  defp mix_file(:alone),
    do: mix_file("deps: [], releases: [my_app: []]", Manual.block(@page, "mix.exs"))

  defp mix_file(:dependency) do
    keys = Manual.block(@page, "mix.exs, in project/0")
    application = Manual.block(@page, "mix.exs")

    mix_file(
      String.replace(keys, "runtime:", ~s(path: "memento", runtime:)),
      String.replace(application, ", included_applications: [:mnesia]", "")
    )
  end

  defp mix_file(keys, application) do
    """
    defmodule MyApp.MixProject do
      use Mix.Project

      def project do
        [app: :my_app, version: "0.1.0", #{keys}]
        |> Keyword.update!(:deps, &[{:native_gossip, path: #{inspect(File.cwd!())}} | &1])
      end

      #{application}
    end
    """
  end

  defp make(folder, variant) do
    for {file, text} <- [
          {"mix.exs", mix_file(variant)},
          {"memento/mix.exs", @dependency},
          {"lib/application.ex", Manual.block(@page, "lib/my_app/application.ex, with Mnesia")},
          {"rel/vm.args.eex", Enum.join(Lan.resolve_flag(), " ")}
        ] do
      File.mkdir_p!(Path.dirname(Path.join(folder, file)))
      File.write!(Path.join(folder, file), text)
    end

    Release.program(Release.make(folder, "my_app", folder))
  end

  defp describe_node(host, program, folder) do
    environment = [
      {"ERL_AFLAGS", ~s(-start_epmd false -mnesia dir '"#{folder}/#{host.number}"')},
      {"GOSSIP_SECRET", "the secret of this test"},
      {"RELEASE_DISTRIBUTION", "name"},
      {"RELEASE_NODE", "app@#{host.address}"}
    ]

    [enter | arguments] = host.enter

    %{
      enter: System.find_executable(enter),
      arguments: arguments ++ [program],
      environment: environment
    }
  end

  defp start(nodes) do
    ports =
      for node <- nodes,
          do: Release.open([node.enter | node.arguments] ++ ["start"], node.environment)

    Enum.each(ports, &Release.await_output(&1, "for 1 other node"))

    ready =
      "Node.list() != [] and List.keymember?(Application.started_applications(), :my_app, 0)"

    for node <- nodes do
      Release.await("it is ready", fn -> rpc(node, ready) end, &(&1 == "true"))
    end

    ports
  end

  defp rpc(node, code) do
    arguments = node.arguments ++ ["rpc", "IO.write(inspect((#{code})))"]
    elem(System.cmd(node.enter, arguments, env: node.environment, stderr_to_stdout: true), 0)
  end

  for variant <- [:alone, :dependency] do
    test "#{variant}: a node ends with its Mnesia and restarts with all rows", context do
      %{network: network, tmp_dir: folder} = context
      program = make(folder, unquote(variant))
      [one, other] = for n <- 1..2, do: describe_node(Lan.host(network, n), program, folder)
      [_, port] = start([one, other])

      create_schema = Manual.block(@page, "once, in bin/my_app remote")
      assert rpc(one, create_schema) == ":ok"
      create_table = ":mnesia.create_table(:orders, disc_copies: [node() | Node.list()])"
      assert rpc(one, create_table) == "{:atomic, :ok}"
      assert rpc(one, create_schema) == "{:error, :tables_exist}"

      rpc(other, "Process.exit(Process.whereis(:mnesia_sup), :kill)")
      Release.await_exit(port)
      assert rpc(one, ":mnesia.dirty_write({:orders, 1, 0})") == ":ok"

      start([other])
      assert rpc(other, ":mnesia.dirty_all_keys(:orders)") == "[1]"
    end
  end
end
