for way <- [:topology, :child] do
  defmodule Module.concat(NativeGossip.Project.Release.DeployingTest, Macro.camelize("#{way}")) do
    @moduledoc "A new project, made from the text of the README and of Deploying, on two hosts without DNS."
    use NativeGossip.Test.LanCase, skip: NativeGossip.Test.Requirement.refusing_filter()

    alias NativeGossip.Dev.{Lan, OsProcess}
    alias NativeGossip.Dev.Network.Filter
    alias NativeGossip.Test.{Deployment, Firewall, Release}

    @moduletag :tmp_dir

    for multicast? <- [true, false] do
      test "it forms a cluster behind the firewall, #{if multicast?, do: "with", else: "without"} multicast",
           %{network: network, tmp_dir: folder} do
        options = if unquote(multicast?), do: [], else: [Deployment.seeds()]
        project = Deployment.build(folder, unquote(way), options)
        [accepting, dropping] = hosts = Enum.map(5..6, &Lan.host(network, &1))
        Firewall.close(dropping, [:input])

        for host <- hosts do
          Firewall.run(host, Firewall.incoming_rules())
          unless unquote(multicast?), do: Filter.only_unicast(host)
        end

        [one, other] = Enum.map([accepting, dropping], &Deployment.install(project, &1))
        [crashing, staying] = Enum.map([one, other], &Deployment.start/1)
        await_whole(one)
        assert Release.output(staying) =~ ~s(connected to :my_app@room5)
        refute Release.output(crashing) <> Release.output(staying) =~ "[warning]"

        {:os_pid, os_pid} = Port.info(crashing, :os_pid)
        OsProcess.kill(os_pid)
        Release.await_exit(crashing)
        Deployment.start(one)
        Enum.each([one, other], &await_whole/1)
      end
    end

    if way == :child do
      test "a later deploy leaves the running node alone, may fail, and can be undone", context do
        project = Deployment.build(context.tmp_dir, :child, [])

        [one, other] =
          for n <- 5..6, do: Deployment.install(project, Lan.host(context.network, n))

        first = Deployment.start(one)
        Release.await_output(first, "joined")
        refute Deployment.ready?(one)
        Deployment.start(other)
        await_whole(one)

        assert Deployment.deploy(one, "second") == :restart
        await_whole(other)
        assert folder(first) == "20261230-100000"
        second = restart(one, first)
        assert folder(second) == "second"

        File.write!("#{project}/my_app.tar.gz", "cut off")
        assert Deployment.deploy(one, "broken") == :failed
        third = restart(one, second)
        assert folder(third) == "second"

        assert Deployment.go_back(one) == :restart
        assert folder(restart(one, third)) == "20261230-100000"
      end

      # The folder of the release whose Erlang runs this node.
      defp folder(node) do
        {:os_pid, os_pid} = Port.info(node, :os_pid)
        "/proc/#{os_pid}/exe" |> File.read_link!() |> Path.split() |> Enum.at(-4)
      end

      defp restart(server, node) do
        {:os_pid, os_pid} = Port.info(node, :os_pid)
        OsProcess.signal(os_pid, "TERM")
        assert Release.await_exit(node) == 0
        tap(Deployment.start(server), fn _node -> await_whole(server) end)
      end
    end

    defp await_whole(node) do
      whole? = &(&1 =~ "2 nodes, 2 answered" and &1 =~ "Nothing wrong found")
      Release.await("the map is whole", fn -> Deployment.map(node) end, whole?)
    end
  end
end
