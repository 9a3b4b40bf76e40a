for way <- [:topology, :child] do
  defmodule Module.concat(NativeGossip.Project.Release.DeployingTest, Macro.camelize("#{way}")) do
    @moduledoc """
    A new project, made from the text of the README and of Deploying, on two hosts without DNS.
    """
    use NativeGossip.Test.LanCase, skip: NativeGossip.Test.Requirement.refusing_filter()

    alias NativeGossip.Dev.Lan
    alias NativeGossip.Dev.Network.Filter
    alias NativeGossip.Test.{Deployment, Firewall, Release}

    @moduletag :tmp_dir

    # One release serves all tests, so it only has the manual's seeds if `CLOUD` is set.
    setup_all do
      "seeds: " <> seeds = Deployment.seeds()
      option = ~s|seeds: System.get_env("CLOUD") && #{seeds}|
      %{project: Deployment.build(Release.folder("#{unquote(way)}"), unquote(way), [option])}
    end

    setup %{network: network, project: project, tmp_dir: folder} do
      [_accepting, dropping] = hosts = Enum.map(5..6, &Lan.host(network, &1))
      Firewall.close(dropping, [:input])
      Enum.each(hosts, &Firewall.run(&1, Firewall.incoming_rules()))
      %{hosts: hosts, servers: Enum.map(hosts, &Deployment.install(project, &1, folder))}
    end

    test "seeds form a cluster behind the firewall, also after a crash", context do
      Enum.each(context.hosts, &Filter.only_unicast/1)
      form_and_crash(context.servers, [{"CLOUD", "true"}])
    end

    if way == :topology do
      test "so does multicast", %{servers: servers} do
        form_and_crash(servers, [])
      end
    else
      test "with multicast, a later deploy spares the running node, may fail, and can be undone",
           %{servers: [one, other], project: project} do
        first = Deployment.start(one)
        Release.await_output(first, "joined")
        refute Deployment.ready?(one)
        staying = Deployment.start(other)
        assert_quiet_start([first, staying], other)

        File.cp!("#{project}/my_app.tar.gz", one.archive)
        assert Deployment.deploy(one, "second") == :restart
        await_whole(other)
        assert folder(first) == "20261230-100000"
        assert Release.signal(first, "TERM") == 0
        second = rejoin(one, [])
        assert folder(second) == "second"

        File.write!(one.archive, "cut off")
        assert Deployment.deploy(one, "broken") == :failed
        Release.signal(second, "KILL")
        third = rejoin(one, [])
        assert folder(third) == "second"
        await_whole(other)

        assert Deployment.go_back(one) == :restart
        assert Release.signal(third, "TERM") == 0
        assert folder(rejoin(one, [])) == "20261230-100000"
      end

      # The folder of the release whose Erlang runs this node.
      defp folder(node) do
        {:os_pid, os_pid} = Port.info(node, :os_pid)
        "/proc/#{os_pid}/exe" |> File.read_link!() |> Path.split() |> Enum.at(-4)
      end
    end

    defp form_and_crash([one, _other] = servers, environment) do
      [crashing, _staying] = nodes = Enum.map(servers, &Deployment.start(&1, environment))
      assert_quiet_start(nodes, one)
      Release.signal(crashing, "KILL")
      rejoin(one, environment)
      Enum.each(servers, &await_whole/1)
    end

    defp assert_quiet_start(nodes, server) do
      Enum.each(nodes, &Release.await_output(&1, "connected to :my_app@room"))
      await_whole(server)
      refute Enum.map_join(nodes, &Release.output/1) =~ "[warning]"
    end

    defp rejoin(server, environment) do
      server |> Deployment.start(environment) |> tap(&Release.await_output(&1, "connected to"))
    end

    defp await_whole(server) do
      whole? = &(&1 =~ "2 nodes, 2 answered" and &1 =~ "Nothing wrong found")
      Release.await("the map is whole", fn -> Deployment.map(server) end, whole?)
    end
  end
end
