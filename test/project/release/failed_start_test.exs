defmodule NativeGossip.Project.Release.FailedStartTest do
  @moduledoc "A release with the manual's `Await` for singletons, on a host whose seed is behind a firewall."
  use NativeGossip.Test.LanCase, skip: NativeGossip.Test.Requirement.refusing_filter()

  alias NativeGossip.Dev.Lan
  alias NativeGossip.Dev.Network.Filter
  alias NativeGossip.Test.{Deployment, Manual, Release}

  @moduletag :tmp_dir

  test "it prints the cause before it ends, and starts once that is mended", context do
    recipe = Manual.block("docs/application.md", "lib/my_app/application.ex")
    [await] = Regex.run(~r/{NativeGossip.Await.*},/, recipe)
    await = String.replace(await, "90_000", ~S|System.get_env("TIMEOUT", "90000")|)
    project = Deployment.build(context.tmp_dir, :child, [Deployment.seeds()], await)

    [here, there] = hosts = Enum.map(5..6, &Lan.host(context.network, &1))
    Enum.each(hosts, &Filter.only_unicast/1)
    Filter.drop_udp_of(there, here, 45_892)
    [one, _other] = servers = Enum.map(hosts, &Deployment.install(project, &1))

    # On a busy machine, the time for an explanation may run out, so this restarts the node like a service manager.
    fail = fn ->
      node = Deployment.start(one, [{"TIMEOUT", "1000"}])
      assert Release.await_exit(node) == 1
      Release.output(node)
    end

    cause = ~r/The start fails.*\[warning\][^\n]*\[seeds_silent\][^\n]*10.77.0.6[^\n]*firewall/s
    Release.await("the cause is printed", fail, &(&1 =~ cause))

    Filter.clear(there)

    for node <- Enum.map(servers, &Deployment.start/1) do
      passed? = &(&1 =~ "1 other node: connected to :my_app@room")
      Release.await("Await has passed", fn -> Release.output(node) end, passed?)
    end
  end
end
