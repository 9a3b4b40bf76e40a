defmodule Mix.Tasks.NativeGossip.MapTest do
  @moduledoc """
  Real nodes on the loopback: two with a strategy, one without native_gossip, one that is stopped.
  Asked from within, and by `mix native_gossip.map` from outside.
  """
  use ExUnit.Case, async: true

  @moduletag :slow

  alias NativeGossip.ClusterMap
  alias NativeGossip.Dev.{Await, Beam, Epmd, FreePort, Inside, Isolation, Mesh, OsProcess}
  alias NativeGossip.Test.{Build, Loopback, Release}

  @moduletag :tmp_dir

  @secret "a secret of this test"

  setup_all do
    Map.put(cluster(), :build, Build.copy(Release.folder("map")))
  end

  defp cluster do
    epmd = Epmd.start_link()
    port = FreePort.udp()
    config = [port: port, multicast_if: "127.0.0.1", heartbeat_interval: 200, secret: @secret]
    topologies = [lan: [strategy: NativeGossip.Strategy, config: config]]

    [one, two, plain] =
      beams =
      for name <- ~w(one@127.0.0.1 two@127.0.0.1 plain@127.0.0.1) do
        applications = if name =~ "plain", do: [], else: [:libcluster, :native_gossip]

        Beam.start_link(name: name, epmd_port: epmd.port, applications: applications)
      end

    # As a node of another project has it: without our modules.
    ours = Application.app_dir(:native_gossip)
    paths = Enum.reject(Beam.call(plain, :code, :get_path, []), &("#{&1}" =~ ours))
    true = Beam.call(plain, :code, :set_path, [paths])
    # The loader has a copy of its own.
    :ok = Beam.call(plain, :erl_prim_loader, :set_path, [paths])
    false = Beam.call(plain, Code, :ensure_loaded?, [NativeGossip])
    for beam <- [one, two], do: :ok = Beam.call(beam, Inside, :start_cluster, [topologies])
    true = Beam.call(one, Node, :connect, [plain.name])
    Mesh.await(beams)
    %{epmd: epmd, one: one, two: two, plain: plain}
  end

  defp map(beam, options \\ []), do: Beam.call(beam, NativeGossip, :map, [:lan, options])

  defp node_of(map, name), do: Enum.find(map.nodes, &(&1.name == name))

  # Without what goes to its standard error: Mix itself says things there.
  defp mix(context, arguments),
    do: run(context, ["-c", ~S(exec mix "$@" 2>/dev/null), "sh"], arguments)

  defp mix_with_errors(context, arguments),
    do: run(context, ["-c", ~S(exec mix "$@" 2>&1), "sh"], arguments)

  defp run(context, shell, arguments) do
    arguments = shell ++ ["native_gossip.map", "--cookie", Isolation.cookie() | arguments]
    environment = [{"ERL_EPMD_PORT", "#{context.epmd.port}"} | context.build]
    System.cmd("sh", arguments, env: environment)
  end

  defp heard?(map) do
    [one, two] = for name <- ~w(one@127.0.0.1 two@127.0.0.1), do: node_of(map, name)

    match?(%{"two@127.0.0.1" => %{state: "connected"}}, one.hears) and
      match?(%{"one@127.0.0.1" => %{state: "connected"}}, two.hears)
  end

  test "the function and the Mix task both map the running cluster",
       %{tmp_dir: folder} = context do
    %{one: one} = context
    map = Await.until("both are heard", fn -> map(one) end, &heard?/1)
    assert %ClusterMap{topology: "lan", node: "one@127.0.0.1"} = map

    assert Enum.map(map.nodes, &{&1.name, &1.status}) == [
             {"one@127.0.0.1", :answered},
             {"two@127.0.0.1", :answered},
             {"plain@127.0.0.1", :stock_or_none}
           ]

    for {name, other} <- [{"one", "two"}, {"two", "one"}] do
      node = node_of(map, name <> "@127.0.0.1")
      other = other <> "@127.0.0.1"
      assert %{state: "connected", heard_ms: ms} = link = node.hears[other]
      assert link.interface == Loopback.reported()
      assert ms < 15_000
      assert Enum.sort(node.connected) == Enum.sort([other, "plain@127.0.0.1"])
    end

    assert [%{code: :stock_or_none}] = map.findings
    text = ClusterMap.text(map)

    assert text =~
             ~r/^one@127.0.0.1 +all +all but plain@127.0.0.1 +#{Loopback.reported()} +\d+ %$/m

    assert text =~ "Nothing wrong found."

    # Whoever asked from outside is no part of it.
    html = Path.join(folder, "map.html")
    assert {printed, 0} = mix(context, ["--node", "one@127.0.0.1", "--html", html])
    assert printed =~ "lan: 3 nodes, 2 answered. Asked by one@127.0.0.1"
    assert printed =~ ~r/^plain@127.0.0.1 +all +unknown$/m
    assert File.read!(html) =~ "<td>plain@127.0.0.1</td><td>stock_or_none</td>"

    assert {json, 0} = mix(context, ["--node", "two@127.0.0.1", "--topology", "lan", "--json"])
    assert json =~ ~r/\A{"at":"[^\n]+"node":"two@127.0.0.1"[^\n]+}\n\z/
    refute json =~ "native_gossip_map"
  end

  test "a stopped node is shown as not answering, within the timeout, with exit status 1",
       context do
    %{one: one, two: two} = context = Map.merge(context, cluster())
    OsProcess.freeze(two.os_pid)
    on_exit(fn -> OsProcess.signal(two.os_pid, "CONT") end)

    map = map(one, timeout: 2_000)
    assert %{status: :no_answer} = node_of(map, "two@127.0.0.1")
    assert [%{code: :no_answer, nodes: ["two@127.0.0.1"]} | _] = map.findings

    assert {printed, 1} = mix(context, ["--node", "one@127.0.0.1", "--timeout", "1000"])
    assert printed =~ ~s(:"two@127.0.0.1" didn't answer within 1.0 s)
  end

  test "a node that can't be asked is refused with the cause", context do
    %{one: one, two: two} = context

    for {arguments, part} <- [
          {["--node", "plain@127.0.0.1"], "plain@127.0.0.1 doesn't have native_gossip"},
          {["--node", "one@127.0.0.1", "--topology", "lann"], "runs (lan), got: lann"},
          {["--node", "nobody@127.0.0.1"], "[name_unregistered]"},
          {["--node", "one@127.0.0.1", "--html", "/nowhere/map.html"], "no such file"},
          {["--node", "one@127.0.0.1", "--cookie", Isolation.random_cookie()], "[cookie]"}
        ] do
      assert {printed, 1} = mix_with_errors(context, arguments)
      assert printed =~ part
    end

    # Nothing is left of those who asked.
    for beam <- [one, two] do
      hidden = fn -> Beam.call(beam, Node, :list, [:hidden]) end
      Await.until("they are gone", hidden, &(&1 == []))
    end
  end
end
