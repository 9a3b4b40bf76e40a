defmodule NativeGossip.Project.Release.FailedStartTest do
  @moduledoc """
  A release with the manual's `Await` for singletons, on a host whose seed is behind a firewall.
  """
  use NativeGossip.Test.LanCase, skip: NativeGossip.Test.Requirement.refusing_filter()

  alias NativeGossip.Dev.Lan
  alias NativeGossip.Dev.Network.Filter
  alias NativeGossip.Test.{Deployment, Manual, Release}

  @moduletag :tmp_dir

  test "it prints the cause before it ends, and only passes the check once it has started",
       context do
    recipe = Manual.block("docs/application.md", "lib/my_app/application.ex")
    [await] = Regex.run(~r/{NativeGossip.Await.*},/, recipe)
    await = String.replace(await, "90_000", ~S|System.get_env("TIMEOUT", "90000")|)
    await = String.replace(await, "nodes: 1", ~S|nodes: System.get_env("NODES", "1")|)
    project = Deployment.build(context.tmp_dir, :child, [Deployment.seeds()], await)

    [here, there] = hosts = Enum.map(5..6, &Lan.host(context.network, &1))
    Enum.each(hosts, &Filter.only_unicast/1)
    Filter.drop_udp_of(there, here, 45_892)
    [one, other] = Enum.map(hosts, &Deployment.install(project, &1, context.tmp_dir))

    failing = Deployment.start(one, [{"TIMEOUT", "1000"}])
    assert Release.await_exit(failing) == 1
    cause = ~r/The start fails.*\[warning\][^\n]*\[seeds_silent\][^\n]*10.77.0.6[^\n]*firewall/s
    assert Release.output(failing) =~ cause
    refute Deployment.ready?(one)

    Filter.clear(there)
    waiting = Deployment.start(other, [{"NODES", "2"}])
    Release.await_output(Deployment.start(one), "1 other node: connected to :my_app@room6")
    Release.await("the check passes", fn -> Deployment.ready?(one) end, & &1)

    Release.await_output(waiting, "connected to :my_app@room5")
    refute Deployment.ready?(other)
  end
end
