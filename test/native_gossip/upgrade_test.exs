defmodule NativeGossip.UpgradeTest do
  @moduledoc """
  A node goes to another version of this application while it runs: by `native_gossip.appup`, as
  Erlang's `release_handler` reads it.
  """
  use ExUnit.Case, async: true

  @moduletag :slow

  alias NativeGossip.Dev.{Await, Beam, Encounters, Epmd, FreePort, Inside, Mesh}
  alias NativeGossip.{Events, Native}
  alias NativeGossip.Dev.Lan
  alias NativeGossip.Diagnosis.Witness
  alias NativeGossip.Test.{Topology, Traffic}
  alias NativeGossip.Topology.LogFilter

  @moduletag :tmp_dir

  @newer "99.0.0"
  @secret "of the upgrade's test, and of nothing else"

  setup do
    %{epmd: Epmd.start_link(), ports: {FreePort.udp(), FreePort.udp()}}
  end

  @tag skip: NativeGossip.Test.Requirement.linux()
  test "an upgrade and a downgrade keep the connections, and new nodes are found afterwards",
       context do
    [upgraded, peer] = for n <- 1..2, do: start(n, context)
    Mesh.await([upgraded, peer])
    Enum.each([upgraded, peer], &Beam.call(&1, Encounters, :start, []))
    original = upgraded |> Beam.call(:code, :lib_dir, [:native_gossip]) |> to_string()
    newer = newer_version(context.tmp_dir)

    for {version, folder} <- [{@newer, newer}, {version(upgraded), original}] do
      before = strategies(upgraded)
      assert {:ok, []} = upgrade(upgraded, folder, before: version(upgraded), to: version)

      assert version(upgraded) == version
      assert String.starts_with?(to_string(Beam.call(upgraded, :code, :which, [Native])), folder)
      # The one of before stays mapped while threads live that used its thread-local data.
      assert Enum.any?(libraries(upgraded), &String.starts_with?(&1, folder))

      assert Enum.all?(Enum.zip(before, strategies(upgraded)), fn {old, new} ->
               new not in [old, nil]
             end)

      assert length(Beam.call(upgraded, :telemetry, :list_handlers, [[:native_gossip]])) ==
               length(Events.names() -- [:cluster_polled])
    end

    late = start(3, context)
    Mesh.await([upgraded, peer, late])

    for beam <- [upgraded, peer] do
      assert for({:lost, _, _} = note <- Beam.call(beam, Encounters, :stop, []), do: note) == []
      assert for({:error, line} <- Beam.logs(beam), do: line) == []
    end
  end

  test "what the user has removed from the log stays off, and the rest stays on", context do
    beam = start(1, context)
    original = to_string(Beam.call(beam, :code, :lib_dir, [:native_gossip]))
    version = version(beam)

    :ok = Beam.call(beam, NativeGossip.Telemetry, :detach_log, [])
    assert {:ok, []} = upgrade(beam, newer_version(context.tmp_dir), to: @newer)
    assert log_hooks(beam) == %{log: false, handler: true, filter: true}

    :ok = Beam.call(beam, NativeGossip.Telemetry, :attach_log, [])
    :ok = Beam.call(beam, :logger, :remove_handler, [Witness])
    :ok = Beam.call(beam, :logger, :remove_primary_filter, [LogFilter])
    assert {:ok, []} = upgrade(beam, original, before: @newer, to: version)
    assert log_hooks(beam) == %{log: true, handler: false, filter: false}
  end

  test "net_kernel survives an upgrade while it dials", context do
    beam = start(1, context, resolve: true)
    net_kernel = Beam.call(beam, Process, :whereis, [:net_kernel])
    dial = ~S|spawn(fn -> for _ <- Stream.cycle([1]), do: Node.ping(:"gone@127.0.0.1") end)|
    Beam.call(beam, Code, :eval_string, [dial])

    assert {:ok, []} = upgrade(beam, newer_version(context.tmp_dir), to: @newer)
    assert Beam.call(beam, Process, :whereis, [:net_kernel]) == net_kernel
    Mesh.await([beam, start(2, context)])
  end

  @tag skip: NativeGossip.Test.Requirement.linux()
  test "a dial that spans an upgrade fails without an exception", %{epmd: epmd} = context do
    beam = start(1, context, resolve: true)
    Beam.call(beam, Application, :put_env, [:kernel, :net_setuptime, 120])
    newer = newer_version(context.tmp_dir)

    # The peer's epmd is silent until the upgrade has ended.
    {:ok, silent} = :gen_tcp.listen(epmd.port, ip: {127, 0, 0, 2})
    traffic = [ports: [elem(context.ports, 0)], names: [:"ghost@127.0.0.2"], noise?: false]
    start_supervised!({Traffic, [secret: @secret] ++ traffic})
    peers = fn -> Beam.call(beam, NativeGossip, :peers, [:lan]) end
    Await.until("it is heard", peers, &(&1 != []))

    {dial, _binding} =
      Beam.call(beam, Code, :eval_string, [
        """
        find = fn -> NativeGossip.Epmd.address_please(~c"ghost", ~c"127.0.0.2", :inet) end
        spawn(fn -> :persistent_term.put(:outcome, NativeGossip.Otp.or_else(:raised, find)) end)
        """
      ])

    where = fn -> Beam.call(beam, Process, :info, [dial, :current_stacktrace]) end
    Await.until("the dial waits", where, &(inspect(&1) =~ "Dialler, :race"))
    assert {:ok, []} = upgrade(beam, newer, to: @newer)
    :ok = :gen_tcp.close(silent)

    outcome = fn -> Beam.call(beam, :persistent_term, :get, [:outcome, nil]) end
    assert Await.until("it has ended", outcome, & &1) == {:error, :ehostunreach}
  end

  test "all modules stay loaded during an upgrade and a downgrade", context do
    beam = start(1, context, resolve: true)
    original = to_string(Beam.call(beam, :code, :lib_dir, [:native_gossip]))
    version = version(beam)
    modules = Application.spec(:native_gossip, :modules) -- [Native]
    :ok = Beam.call(beam, :code, :ensure_modules_loaded, [modules])

    # A release loads no module on demand.
    {watcher, _binding} =
      Beam.call(beam, Code, :eval_string, [
        """
        spawn(fn ->
          Enum.find(Stream.interval(1), fn _ ->
            not Enum.all?(modules, &:erlang.module_loaded/1)
          end)
        end)
        """,
        [modules: modules]
      ])

    assert {:ok, []} = upgrade(beam, newer_version(context.tmp_dir), to: @newer)
    assert {:ok, []} = upgrade(beam, original, before: @newer, to: version)
    assert Beam.call(beam, Process, :alive?, [watcher])
    assert %{connected_peers: 0} = Beam.call(beam, Inside, :gauges, [])
  end

  test "the epmd module and the log's filter and handler work without our other modules" do
    beam = Beam.start_link()
    hooks = [NativeGossip.Epmd, LogFilter, Witness]

    :ok =
      Beam.call(beam, :code, :ensure_modules_loaded, [[Beam, NativeGossip.Dev.LogLines | hooks]])

    true = Beam.call(beam, :code, :del_path, [:native_gossip])

    for module <- Application.spec(:native_gossip, :modules) -- hooks,
        not (inspect(module) =~ "NativeGossip.Dev"),
        do: Beam.call(beam, :code, :delete, [module])

    arguments = [~c"a", ~c"127.0.0.1", :inet]
    assert Beam.call(beam, NativeGossip.Epmd, :address_please, arguments) == {:ok, {127, 0, 0, 1}}

    before = Beam.call(beam, :logger, :get_config, [])
    :ok = Beam.call(beam, :logger, :warning, [~c"~p lost ~p", [:nonode@nohost, :b@host]])

    assert Map.take(Beam.call(beam, :logger, :get_config, []), [:primary, :handlers]) ==
             Map.take(before, [:primary, :handlers])
  end

  for {what, parent} <- [
        {"without a supervisor", :nobody},
        {"under a dynamic supervisor", :dynamic},
        {"that is a temporary child", :temporary}
      ] do
    test "a strategy #{what} cancels the upgrade before anything stops", context do
      beam = start(1, context)
      %{ports: {port, _}} = context
      :ok = Beam.call(beam, Topology, :start_alone, [unquote(parent), port])
      running = fn -> Beam.call(beam, NativeGossip.Topology.Directory, :all, []) end
      all = [_, _, _] = Await.until("all run", running, &(length(&1) == 3))

      assert {:error, refusal} = upgrade(beam, newer_version(context.tmp_dir), to: @newer)
      assert inspect(refusal) =~ "topology :alone has no Supervisor"
      assert running.() == all
      refute version(beam) == @newer
    end
  end

  test "all topologies restart, even if stopped twice or running already", context do
    beam = start(1, context)
    [lan, wan] = strategies(beam)
    Beam.call(beam, NativeGossip.Upgrade, :stop_topologies, [])
    assert strategies(beam) == [nil, nil]
    assert Beam.call(beam, Native, :loops, []) == 0
    Beam.call(beam, NativeGossip.Upgrade, :stop_topologies, [])
    {:ok, _} = Beam.call(beam, Supervisor, :restart_child, [Inside, :lan])
    Beam.call(beam, NativeGossip.Upgrade, :start_topologies, [])
    assert Enum.all?(strategies(beam), &(is_pid(&1) and &1 not in [lan, wan]))
  end

  defp start(n, %{epmd: epmd, ports: ports}, options \\ []) do
    args = ["-connect_all", "false"] ++ if(options[:resolve], do: Lan.resolve_flag(), else: [])
    beam = Beam.start_link(name: "n#{n}@127.0.0.1", epmd_port: epmd.port, args: args)

    topologies =
      for {name, port} <- Enum.zip([:lan, :wan], Tuple.to_list(ports)) do
        config = [port: port, multicast_if: "127.0.0.1", secret: @secret] ++ options
        {name, [strategy: NativeGossip.Strategy, config: config]}
      end

    :ok = Beam.call(beam, Inside, :start_cluster, [topologies])
    beam
  end

  defp upgrade(beam, folder, versions) do
    if versions[:before] == @newer do
      arguments = [:native_gossip, to_charlist(versions[:to]), to_charlist(folder)]
      Beam.call(beam, :release_handler, :downgrade_app, arguments)
    else
      Beam.call(beam, :release_handler, :upgrade_app, [:native_gossip, to_charlist(folder)])
    end
  end

  defp log_hooks(beam) do
    %{
      log: Beam.call(beam, :telemetry, :list_handlers, [[:native_gossip]]) != [],
      handler: Witness in Beam.call(beam, :logger, :get_handler_ids, []),
      filter: Beam.call(beam, :logger, :get_primary_config, []).filters[LogFilter] != nil
    }
  end

  defp version(beam), do: to_string(Beam.call(beam, Application, :spec, [:native_gossip, :vsn]))

  defp strategies(beam),
    do: for(name <- [:lan, :wan], do: Beam.call(beam, Inside, :strategy, [name]))

  # The same modules and the same library, with another version, elsewhere.
  defp newer_version(folder) do
    newer = Path.join(Path.expand(folder), "native_gossip-#{@newer}")
    File.mkdir_p!(newer)

    for part <- ["ebin", "priv"],
        do: File.cp_r!(Application.app_dir(:native_gossip, part), Path.join(newer, part))

    specification = Path.join(newer, "ebin/native_gossip.app")
    {:ok, [{:application, name, keys}]} = :file.consult(specification)
    keys = Keyword.put(keys, :vsn, to_charlist(@newer))
    File.write!(specification, :io_lib.format("~tp.~n", [{:application, name, keys}]))
    File.write!(Path.join(newer, "ebin/native_gossip.appup"), NativeGossip.Upgrade.appup(@newer))
    newer
  end

  defp libraries(%{os_pid: os_pid}) do
    for line <- File.stream!("/proc/#{os_pid}/maps"), line =~ "native_gossip_nif", uniq: true do
      line |> String.split() |> List.last()
    end
  end
end
