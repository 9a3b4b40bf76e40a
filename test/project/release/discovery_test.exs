defmodule NativeGossip.Project.Release.DiscoveryTest do
  @moduledoc """
  A project that depends on this one makes releases, and they find each other however they are
  run.
  """
  use ExUnit.Case, async: true

  @moduletag :slow

  alias NativeGossip.Dev.{Epmd, FreePort}
  alias NativeGossip.Test.{Release, Requirement}

  setup_all do
    folder = Release.folder("releases")
    %{release: Release.make(folder), folder: folder}
  end

  setup do
    %{epmd: Epmd.start_link(), gossip_port: FreePort.udp()}
  end

  test "its nodes meet, even if moved without ERTS or named late, and stop on command", context do
    # By it the next version can be taken in while a node runs.
    assert [_] =
             context.release |> Path.join("lib/native_gossip-*/ebin/*.appup") |> Path.wildcard()

    made = Release.make(context.folder, "bare")
    refute File.exists?(Path.join(made, "erts-#{:erlang.system_info(:version)}"))
    bare = Path.join(context.folder, "a folder of another name")
    File.rename!(made, bare)
    named_late = [distribution: "none", environment: [{"NAME_LATER", "later@127.0.0.1"}]]

    one = start(context, context.release, "one@127.0.0.1")
    moved = start(context, bare, "bare@127.0.0.1")
    await_met([one, moved, start(context, context.release, "later@127.0.0.1", named_late)])

    Release.stop(one.release, one.environment)
    assert Release.await_exit(one.port) == 0
  end

  @tag skip: Requirement.netns()
  test "a read-only release works, and with RELEASE_TMP even if it writes at boot", context do
    rebooting = Release.make(context.folder, "rebooting")
    temporary = Path.join(context.folder, "temporary")
    read_only = [start: &Release.start_read_only/2]
    with_tmp = read_only ++ [environment: [{"RELEASE_TMP", temporary}]]

    await_met([
      start(context, context.release, "one@127.0.0.1", read_only),
      start(context, rebooting, "two@127.0.0.1", with_tmp)
    ])

    assert [_config] = File.ls!(temporary)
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
    for node <- nodes, other <- nodes, other != node do
      Release.await_output(node.port, ~s(connected to :"#{other.name}"))
    end
  end
end
