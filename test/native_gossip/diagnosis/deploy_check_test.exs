defmodule NativeGossip.Diagnosis.DeployCheckTest do
  use ExUnit.Case, async: true

  alias NativeGossip.Dev.{Await, Beam, Epmd, FreePort, Inside, Lan, OsProcess}
  alias NativeGossip.Test.{Global, Topology}

  setup do
    epmd = Epmd.start_link()
    [a, b] = for n <- ~w(a b), do: Beam.start_link(name: "#{n}@127.0.0.1", epmd_port: epmd.port)
    %{a: a, b: b, epmd: epmd, config: [port: FreePort.udp(), multicast_if: "127.0.0.1"]}
  end

  defp check(beam, application, options \\ [timeout: 0]),
    do: Beam.call(beam, NativeGossip, :check!, [application, options])

  defp reason(beam, application, options \\ [timeout: 0]),
    do: assert_raise(RuntimeError, fn -> check(beam, application, options) end).message

  test "it passes once the node has a peer, even if that is frozen", %{a: a, b: b} = context do
    assert reason(a, :logger) =~ ":lan isn't a running topology. Start the child"
    Lan.join(a, context.config)
    assert reason(a, :loger) == "this node has no application :loger"
    assert reason(a, :logger, topology: :wan, timeout: 0) =~ "Running: :lan"
    assert reason(a, :logger) =~ ~r/isn't connected to a peer that it hears. .alone/

    Lan.join(b, context.config)
    assert check(a, :logger, timeout: 60_000) == :ok
    OsProcess.freeze(b.os_pid)
    on_exit(fn -> OsProcess.kill(b.os_pid) end)
    assert check(a, :logger) == :ok
  end

  @tag :slow
  test "by default, it outlasts the time for which a short job counts as missing", context do
    %{a: a, b: b} = context
    Enum.each([a, b], &Lan.join(&1, context.config))
    assert check(a, :logger, timeout: 60_000) == :ok

    Beam.call(a, NativeGossip.Diagnosis.Causes, :put, ["job@h", :unreached, true])
    assert check(a, :logger, []) == :ok
  end

  test "it fails with a wrong secret, although the nodes are connected",
       %{a: a, b: b} = context do
    Lan.join(a, [secret: "the secret of this test"] ++ context.config)
    Lan.join(b, [secret: "a secret that was mistyped"] ++ context.config)
    true = Beam.call(a, Node, :connect, [b.name])
    Await.until("it says why", fn -> reason(a, :logger) end, &(&1 =~ "[undecryptable]"))
  end

  @tag :slow
  test "any topology can pass it, unless one is named or all are drained", %{a: a} = context do
    for options <- [[topology: :old], [topology: :old], [cluster: "new"]],
        do: Lan.child(a, options ++ context.config)

    Lan.child(context.b, context.config)
    assert check(a, :logger, timeout: 60_000) == :ok
    assert check(a, :logger, topology: :old) == :ok
    assert reason(a, :logger, topology: :lan, timeout: 0) =~ "topology :lan isn't connected"

    for {_name, pid} <- Beam.call(a, NativeGossip, :topologies, []),
        do: Beam.call(a, NativeGossip, :drain, [pid])

    assert reason(a, :logger) =~ "topology :old is drained"
  end

  @tag :slow
  test "an own connect only excuses a missing peer until it is overdue", %{a: a} = context do
    # The function of `a` never gets its answer. `b` only dials `a`, and `c` dials no node.
    config = [secret: "the secret of this test"] ++ context.config
    hang = {Topology, :ask, [{:unregistered, a.name}]}
    spec = [strategy: NativeGossip.Strategy, config: config, connect: hang]
    :ok = Beam.call(a, Inside, :start_cluster, [[lan: spec]])
    Lan.join(context.b, [allow: "a@*"] ++ config)
    Lan.join(Global.start(context.epmd, "c"), [allow: "none@*"] ++ config)

    states = fn -> Enum.map(Beam.call(a, NativeGossip, :peers, [:lan]), & &1.state) end
    Await.until("only c is apart", states, &(&1 == [:connected, :announced]))
    assert check(a, :logger, timeout: 60_000) == :ok

    # The test stands in for the call's timer.
    strategy = Beam.call(a, Inside, :strategy, [:lan])
    queue = Beam.call(a, :sys, :get_state, [strategy]).connections.connector.queue
    Beam.call(a, Kernel, :send, [strategy, {:overdue, queue.running, :"c@127.0.0.1"}])
    Await.until("it warns", fn -> Lan.warnings(a) end, &(:callback_slow in &1))
    assert reason(a, :logger) =~ ~r/hears :"c@127.0.0.1".*\[callback_slow\]/
  end

  @tag :slow
  test "a hidden peer doesn't count", %{a: a, b: b} = context do
    true = Beam.call(b, :net_kernel, :hidden_connect_node, [a.name])
    Enum.each([a, b], &Lan.join(&1, context.config))
    Await.until("it is a peer", fn -> Lan.status(a).peers.connected end, &(&1 == 1))
    assert reason(a, :logger) =~ "[hidden]"
  end

  @tag :slow
  test "it says what Await waits for", %{a: a} = context do
    Lan.join(a, context.config)
    :ok = Beam.call(a, :application, :load, [{:application, :my_app, []}])
    assert reason(a, :my_app) == ":my_app hasn't started"

    Beam.call(a, :erlang, :spawn, [
      NativeGossip.Await,
      :start_link,
      [[nodes: 2, timeout: 600_000]]
    ])

    held? = &(&1 =~ ~r/hasn't started. .start_held.*waits for 2 other nodes.*.alone/)
    Await.until("it says why", fn -> reason(a, :my_app) end, held?)
  end
end
