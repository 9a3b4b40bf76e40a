defmodule NativeGossip.Diagnosis.WitnessTest do
  @moduledoc """
  With real nodes, because what Erlang says may change with a release.
  """
  use ExUnit.Case, async: true

  @moduletag :slow

  import NativeGossip.Test.Connecting

  alias NativeGossip.Probe
  alias NativeGossip.Dev.{Await, Beam, Epmd, FreePort, Inside, Mesh}
  alias NativeGossip.Diagnosis.{Causes, Witness}

  setup do
    %{epmd: Epmd.start_link().port}
  end

  defp beam(epmd, name, options \\ []) do
    options = [epmd_port: epmd, name: "#{name}@127.0.0.1"] ++ options
    Beam.start_link([applications: [:native_gossip]] ++ options)
  end

  test "the reason of a failed attempt is known, even if nothing is logged", %{epmd: epmd} do
    a = beam(epmd, "a")
    :ok = Beam.call(a, :logger, :set_primary_config, [:level, :none])

    other_cookie = beam(epmd, "b", cookie: :another)
    fail_until(a, other_cookie, :cookie)

    refusing = beam(epmd, "c")
    :ok = Beam.call(refusing, :net_kernel, :allow, [[:"friend@127.0.0.1"]])
    fail_until(a, refusing, :not_allowed)
  end

  test "an observer ends with its attempt, although the caller lives on", %{epmd: epmd} do
    [a, b] = for name <- ~w(a b), do: beam(epmd, name)
    connect = {NativeGossip.Test.Topology, :dial, []}
    spec = NativeGossip.Test.Topology.spec(FreePort.udp(), [], connect: connect)
    :ok = Beam.call(a, Inside, :start_cluster, [[lan: spec]])
    Beam.call(a, Kernel, :send, [Beam.call(a, Inside, :strategy, [:lan]), {:gossip_peer, b.name}])
    Mesh.await([a, b])

    observers = """
    for pid <- Process.list(),
        {_, {NativeGossip.Diagnosis.Witness, _, _}} <- [Process.info(pid, :current_function)],
        do: pid
    """

    left = fn -> elem(Beam.call(a, Code, :eval_string, [observers]), 0) end
    Await.until("none is left", left, &(&1 == []))
  end

  test "another cookie is known if only the other node dials", %{epmd: epmd} do
    a = beam(epmd, "a")
    b = beam(epmd, "b", cookie: :another)
    refute Beam.call(b, Node, :connect, [a.name])
    await_cause(a, b, :cookie)
  end

  test "`global` is known as the reason", %{epmd: epmd} do
    [a, b, c] = for name <- ~w(a b c), do: beam(epmd, name)
    for other <- [b, c], do: assert(Beam.call(a, Node, :connect, [other.name]))
    Await.until("b and c are connected", fn -> Beam.connected(b) end, &(c.name in &1))
    for one <- [a, b, c], do: :ok = Beam.call(one, :global, :sync, [])
    assert Beam.call(b, Node, :disconnect, [c.name])

    # It cuts one of the two, or both.
    cause = &Beam.call(a, Probe, :run, [&1.name, [connect: &2]]).cause
    kept_apart = fn -> Enum.find([b, c], &(cause.(&1, :disconnected) == :kept_apart)) end
    cut = Await.until("it is known", kept_apart, & &1)
    assert cause.(cut, :untried) in [:reachable, :connected]
  end

  # With a third node, `global` may cut this pair as well.
  test "a call of Node.disconnect/1 isn't mistaken for `global`", %{epmd: epmd} do
    # The last messages of `global`'s exchange would dial again.
    [d, e] = for name <- ~w(d e), do: beam(epmd, name, args: ~w(-kernel dist_auto_connect never))
    assert Beam.call(d, Node, :connect, [e.name])
    for one <- [d, e], do: :ok = Beam.call(one, :global, :sync, [])
    assert Beam.call(d, Node, :disconnect, [e.name])
    assert Beam.call(d, Probe, :run, [e.name, [connect: :disconnected]]).cause == :disconnected
  end

  test "a failed search drops an older reason, unless the node is connected", %{epmd: epmd} do
    [a, b] = for name <- ~w(a b), do: beam(epmd, name)
    assert Beam.call(a, Node, :connect, [b.name])

    # The witness drops a node's reason when it connects.
    _state = Beam.call(a, :sys, :get_state, [Witness])

    assert reason_after_dial(a, :"gone@127.0.0.1", {:error, :nxdomain}) == nil
    assert reason_after_dial(a, :"gone@127.0.0.1", {:ok, {127, 0, 0, 1}}) == :older
    assert reason_after_dial(a, b.name, {:error, :nxdomain}) == :older
  end

  # The dial ends after its first step, whose search has this result.
  defp reason_after_dial(beam, node, found) do
    dial = """
    alias NativeGossip.Diagnosis.{Causes, Witness}
    alias NativeGossip.Resolve.{Selection, Target}

    Causes.put(node, :attempt, {nil, :older})
    {name, host} = NativeGossip.Util.NodeName.split(node)
    Selection.check(Target.new(name, host, :inet), fn -> found end)
    observer = Process.monitor(Task.await(Task.async(Witness, :observe, [node])))
    receive do: ({:DOWN, ^observer, _, _, _} -> Causes.last_attempt(node))
    """

    {{nil, said}, _binding} =
      Beam.call(beam, Code, :eval_string, [dial, [node: node, found: found]])

    said
  end

  test "only known words in the log count, whatever else is logged", %{epmd: epmd} do
    a = beam(epmd, "a")
    log = fn message -> Beam.call(a, :logger, :log, [:error, message]) end

    for message <- [%{format: nil, args: nil}, %{format: ~c"~p", args: [:"b@127.0.0.1"]}],
        do: log.(message)

    assert Beam.call(a, Causes, :get, [:"b@127.0.0.1", :attempt]) == nil
    assert Witness in Beam.call(a, :logger, :get_handler_ids, [])
  end
end
