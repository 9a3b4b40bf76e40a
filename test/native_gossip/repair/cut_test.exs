defmodule NativeGossip.Repair.CutTest do
  use ExUnit.Case, async: true

  alias NativeGossip.Dev.{Await, Beam, Epmd, FreePort, Inside, Lan, OsProcess}
  alias NativeGossip.Test.{Connecting, Global}

  @moduletag :slow

  # Returns the connected nodes after a cut, during whose delay this code has run.
  defp cut(beam, peer, meanwhile) do
    code = """
    entry = NativeGossip.Topology.Directory.find!(:lan)
    cut = NativeGossip.Repair.Cut.start(entry, peer, :down_after, 500)
    monitor = Process.monitor(cut)
    :erlang.suspend_process(cut)
    #{meanwhile}
    :erlang.resume_process(cut)
    receive do: ({:DOWN, ^monitor, _, _, :normal} -> Node.list())
    """

    elem(Beam.call(beam, Code, :eval_string, [code, [peer: peer.name]]), 0)
  end

  test "a cut ends its own connection, but not one that has replaced it" do
    epmd = Epmd.start_link()
    [a, b] = for name <- ~w(a b), do: Global.start(epmd, name, ~w(-connect_all false))
    Lan.join(a, port: FreePort.udp(), multicast_if: "127.0.0.1")
    Global.connect(a, b)

    assert cut(a, b, "true = Node.disconnect(peer) and Node.connect(peer)") == [b.name]
    assert cut(a, b, "") == []
  end

  defp pair(callbacks) do
    epmd = Epmd.start_link()
    [a, b] = for name <- ~w(a b), do: Global.start(epmd, name, ~w(-connect_all false))
    config = [port: FreePort.udp(), multicast_if: "127.0.0.1"]
    spec = [strategy: NativeGossip.Strategy, config: config] ++ callbacks
    :ok = Beam.call(a, Inside, :start_cluster, [[lan: spec]])
    Global.connect(a, b)
    [a, b]
  end

  test "a cut calls a disconnect whose module isn't loaded" do
    [a, b] = pair(disconnect: {Connecting, :disconnect, []})
    refute Beam.call(a, :erlang, :module_loaded, [Connecting])
    assert cut(a, b, "") == []
  end

  test "down_after cuts a frozen peer while its attempt hangs in list_nodes" do
    epmd = Epmd.start_link()
    [a, b] = for name <- ~w(a b), do: Global.start(epmd, name, ~w(-kernel net_ticktime 3600))
    config = [port: FreePort.udp(), multicast_if: "127.0.0.1"]
    hang = {Process, :sleep, [:infinity]}

    spec = [
      strategy: NativeGossip.Strategy,
      config: [down_after: 2_000] ++ config,
      list_nodes: hang
    ]

    :ok = Beam.call(a, Inside, :start_cluster, [[lan: spec]])
    Lan.join(b, config)
    Await.until("it is heard", fn -> Beam.call(a, NativeGossip, :peers, [:lan]) end, &(&1 != []))
    Global.connect(a, b)

    OsProcess.freeze(b.os_pid)
    on_exit(fn -> OsProcess.kill(b.os_pid) end)
    Await.until("it is cut", fn -> Beam.connected(a) end, &(&1 == []))
  end

  test "down_after calls a disconnect, which may refuse, but not an own list_nodes" do
    refuse = {:persistent_term, :erase, []}
    [a, b] = pair(disconnect: refuse, list_nodes: {NativeGossip.Test.Topology, :list, [[]]})
    Beam.call(a, :persistent_term, :put, [b.name, true])

    assert cut(a, b, "") == [b.name]
    refute Beam.call(a, :persistent_term, :get, [b.name, false])
  end
end
