defmodule NativeGossip.ProbeTest do
  @moduledoc """
  With real nodes on the loopback, and stand-ins for what real ones don't do on request.
  """
  use ExUnit.Case, async: true

  import NativeGossip.Test.StandIn

  alias NativeGossip.Dev.{Await, Beam, Epmd, OsProcess}
  alias NativeGossip.Probe
  alias NativeGossip.Test.{Listener, Probed}

  setup do
    %{epmd: Epmd.start_link().port}
  end

  defp beam(epmd, options),
    do: Beam.start_link([epmd_port: epmd, applications: [:native_gossip]] ++ options)

  defp cause(beam, node, options \\ []), do: Beam.call(beam, Probe, :run, [node, options]).cause

  # On a busy machine, a step that has an answer may miss the short timeout too.
  defp await_cause(probe, cause),
    do: Await.until("it is #{cause}", fn -> probe.(step_timeout: 500) end, &(&1.cause == cause))

  # As a node does it that takes part in a handshake.
  defp node_saying(packets), do: Listener.answering(packets)

  describe "a real node" do
    test "is reachable, then connected, and may be hidden", %{epmd: epmd} do
      a = beam(epmd, name: "a@127.0.0.1")
      b = beam(epmd, name: "b@127.0.0.1", args: ["-hidden"])
      assert cause(a, b.name) == :reachable
      assert Beam.connected(a) == []
      assert Beam.call(a, Node, :connect, [b.name])
      assert cause(a, b.name) == :connected
      assert cause(a, a.name) == :own_name
    end

    test "can't connect to a name of the other form, and says so", %{epmd: epmd} do
      long = beam(epmd, name: "long@127.0.0.1")
      short = beam(epmd, args: ["-sname", "short@localhost"])
      assert cause(long, :short@localhost) == :name_form
      assert cause(short, long.name) == :name_form
      # An IPv6 address is fine for both.
      assert cause(short, :"long@::1") != :name_form
      assert cause(beam(epmd, []), long.name) == :not_alive
    end

    test "names its own allow list, not the other node's cookie", %{epmd: epmd} do
      a = beam(epmd, name: "a@127.0.0.1")
      b = beam(epmd, name: "b@127.0.0.1")
      :ok = Beam.call(a, :net_kernel, :allow, [[:"friend@127.0.0.1"]])
      refute Beam.call(a, Node, :connect, [b.name])
      assert cause(a, b.name, connect: :failed) == :not_allowed_here
    end

    test "that refuses others by name isn't blamed for refusing the probe", %{epmd: epmd} do
      a = beam(epmd, name: "a@127.0.0.1")
      b = beam(epmd, name: "b@127.0.0.1")
      :ok = Beam.call(b, :net_kernel, :allow, [[a.name]])
      assert cause(a, b.name) == :reachable
      assert Beam.call(a, Node, :connect, [b.name])
    end

    test "that is stopped doesn't answer", %{epmd: epmd} do
      b = beam(epmd, name: "b@127.0.0.1")
      on_exit(fn -> OsProcess.signal(b.os_pid, "CONT") end)
      OsProcess.freeze(b.os_pid)
      await_cause(&probe(epmd, [connect: :failed] ++ &1), :silent)
    end

    @tag :slow
    test "only keeps one atom after a hundred probes", %{epmd: epmd} do
      b = beam(epmd, name: "b@127.0.0.1", args: ["+zdntgc", "1"])
      :ok = Beam.call(b, Probed, :watch, [])

      seen = fn ->
        Beam.call(b, Probed, :collect, [])
        Beam.call(b, Probed, :seen, [])
      end

      forgotten = &(&1.known == [b.name])
      # The first one loads modules there.
      assert probe(epmd, outside: [ours: :"warm@127.0.0.2"]).cause == :reachable
      before = Await.until("the first one is forgotten", seen, forgotten)
      log = Beam.logs(b)
      for _ <- 1..100, do: assert(probe(epmd).cause == :reachable)
      later = Await.until("all are forgotten", seen, forgotten)
      assert later == %{before | atoms: before.atoms + 1}
      assert Beam.logs(b) == log
    end
  end

  test "each failure of epmd has its cause, with the names that epmd knows", %{epmd: epmd} do
    beam(epmd, name: "c@127.0.0.1")
    assert %{cause: :name_unregistered, facts: %{registered: names}} = probe(epmd)
    assert "c" in names

    for {port, cause} <- [
          {Listener.refused(), :epmd_refused},
          {Listener.filtered(), :epmd_filtered},
          {Listener.silent(), :epmd_silent},
          {Listener.stalling("w"), :epmd_silent},
          {Listener.answering("HTTP/1.1 400 Bad Request\r\n\r\n"), :epmd_foreign},
          {Listener.answering(registered("other", 4_000)), :epmd_foreign},
          {Listener.answering(registered("b", 0)), :epmd_foreign},
          {Listener.answering(:binary.copy(<<255>>, 100_000)), :epmd_foreign}
        ],
        do: await_cause(&probe(port, &1), cause)
  end

  test "each answer at the node's port has its cause" do
    for {port, cause} <- [
          {Listener.refused(), :port_refused},
          {Listener.filtered(), :port_filtered},
          {Listener.silent(), :silent},
          {node_saying(""), :closed},
          {node_saying("HTTP/1.1 400 Bad Request\r\n\r\n"), :not_a_node},
          {node_saying(<<21, 3, 3, 0, 2, 2, 10>>), :tls_there},
          {node_saying([status("ok"), challenge("c@127.0.0.1")]), :other_node},
          {node_saying([status("ok"), challenge("b@127.0.0.1")]), :reachable},
          # A node of OTP 23: it lacks flags that OTP 25 demands.
          {node_saying([status("ok"), challenge("b@127.0.0.1", 0x1)]), :old_release},
          # These are said to the probe, by its own name.
          {node_saying(status("not_allowed")), :reachable},
          {node_saying(status("nok")), :reachable}
        ],
        do: await_cause(&probe_port(port, &1), cause)

    tls = [outside: [carrier: {:inet, :tls}]]
    assert probe_port(node_saying(status("ok")), tls).cause == :tls_here
  end

  test "the cookie isn't blamed just because no obstacle is found" do
    port = node_saying([status("ok"), challenge("b@127.0.0.1")])
    assert probe_port(port, connect: :failed).cause == :unknown
    assert probe_port(port, connect: :disconnected).cause == :disconnected
  end

  test "the caller can say that `global` has closed the connection" do
    port = Listener.answering(status("nok"))

    assert %{cause: :kept_apart, facts: facts} = probe_port(port, disconnected_by: :global)
    assert %{addresses: [{127, 0, 0, 1}], status: "nok"} = facts
    assert is_integer(facts.took_ms)
  end

  test "the cookie's challenge isn't answered" do
    test = self()

    port =
      Listener.start(fn socket ->
        {:ok, _hello} = :gen_tcp.recv(socket, 0)
        :ok = :gen_tcp.send(socket, [status("ok"), challenge("b@127.0.0.1")])
        send(test, {:answer, :gen_tcp.recv(socket, 0)})
      end)

    assert probe_port(port, connect: :failed).cause == :unknown
    assert_receive {:answer, {:error, :closed}}
  end

  defmodule Discovery do
    def port_please(~c"b", {127, 0, 0, 1}), do: {:port, :persistent_term.get(__MODULE__), 5}
    def port_please(~c"c", _address), do: :noport
  end

  test "a module in the place of epmd is called as Erlang calls it" do
    :persistent_term.put(Discovery, node_saying([status("ok"), challenge("b@127.0.0.1")]))
    outside = [outside: [epmd: Discovery]]
    assert probe(1, outside).cause == :reachable
    result = probe(1, [node: :"c@127.0.0.1"] ++ outside)
    assert result.cause == :epmd_module
    assert Probe.finding(result).seen =~ "Discovery, which replaces epmd here, doesn't know"
  end

  test "a name that leads to the loopback is suspected only if the node isn't there", %{
    epmd: epmd
  } do
    beam(epmd, name: "b@127.0.0.1")
    heard = [heard_from: {10, 0, 0, 9}]
    assert probe(epmd, heard).cause == :reachable
    result = probe(epmd, [node: :"d@127.0.0.1"] ++ heard)
    assert %{cause: :name_loopback, facts: %{obstacle: :name_unregistered}} = result

    assert probe(epmd, node: :"d@127.0.0.1", heard_from: {127, 0, 0, 1}).cause ==
             :name_unregistered
  end

  test "an invalid node name is reported as such", %{epmd: epmd} do
    for node <- [:nonsense, :@, :b@, :"@h", :a@b@c, :"", nil, true] do
      result = probe(epmd, node: node)
      assert result.cause == :invalid_name
      assert Probe.finding(result).seen =~ "#{inspect(node)}: that isn't a node name"
    end
  end
end
