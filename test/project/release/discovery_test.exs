defmodule NativeGossip.Project.Release.DiscoveryTest do
  @moduledoc """
  A project that depends on this one makes releases, and they find each other however they are run.
  """
  use ExUnit.Case, async: true

  @moduletag :slow

  alias NativeGossip.Dev.{Epmd, FreePort}
  alias NativeGossip.Test.{Release, Requirement}

  setup_all do
    folder = Path.expand("tmp/releases")
    File.rm_rf!(folder)
    on_exit(fn -> File.rm_rf!(folder) end)
    %{release: Release.make(folder), folder: folder}
  end

  setup do
    %{epmd: Epmd.start_link(address: "127.0.0.1"), gossip_port: FreePort.udp()}
  end

  test "two nodes of a release meet, and stop on command", context do
    # By it the next version can be taken in while a node runs.
    assert [_] =
             context.release |> Path.join("lib/native_gossip-*/ebin/*.appup") |> Path.wildcard()

    nodes =
      for name <- ["one@127.0.0.1", "two@127.0.0.1"], do: start(context, context.release, name)

    await_met(nodes)

    for %{release: release, environment: environment, port: port} <- nodes do
      Release.stop(release, environment)
      assert Release.await_exit(port) == 0
    end
  end

  test "a release without ERTS works after it is moved", context do
    made = Release.make(context.folder, "bare")
    refute File.exists?(Path.join(made, "erts-#{:erlang.system_info(:version)}"))
    bare = Path.join(context.folder, "a folder of another name")
    File.rename!(made, bare)

    await_met([
      start(context, bare, "bare@127.0.0.1"),
      start(context, context.release, "other@127.0.0.1")
    ])
  end

  test "a node that gets its name after the start is found", context do
    named = start(context, context.release, "one@127.0.0.1")
    later = "later@127.0.0.1"
    environment = [{"NAME_LATER", later}]
    start(context, context.release, later, distribution: "none", environment: environment)
    await_connected(named, [later])
  end

  @tag skip: Requirement.netns()
  test "a read-only release works", context do
    temporary = Path.join(context.folder, "temporary")
    options = [start: &Release.start_read_only/2, environment: [{"RELEASE_TMP", temporary}]]

    await_met([
      start(context, context.release, "one@127.0.0.1", options),
      start(context, context.release, "two@127.0.0.1")
    ])
  end

  defp start(%{epmd: epmd, gossip_port: gossip_port}, release, name, options \\ []) do
    distribution = Keyword.get(options, :distribution, "name")
    environment = Release.environment(epmd, name, gossip_port, distribution)
    environment = environment ++ Keyword.get(options, :environment, [])
    start = Keyword.get(options, :start, &Release.start/2)
    port = start.(release, environment)
    %{name: name, release: release, environment: environment, port: port}
  end

  defp await_met(nodes) do
    for %{name: name} = node <- nodes,
        do: await_connected(node, for(%{name: other} <- nodes, other != name, do: other))
  end

  defp await_connected(%{name: name, release: release, environment: environment}, others) do
    others = inspect(Enum.map(others, &String.to_atom/1))

    Release.await(
      "#{name} is connected to #{others}",
      fn -> Release.rpc(release, "Node.list()", environment) end,
      &(&1 == {others, 0})
    )
  end
end
