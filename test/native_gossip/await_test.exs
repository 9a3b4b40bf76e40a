defmodule NativeGossip.AwaitTest do
  use ExUnit.Case, async: true

  alias NativeGossip.Await
  alias NativeGossip.Dev.{Beam, Epmd, FreePort, Inside, Lan, OsProcess}
  alias NativeGossip.Test.Global

  # The status leaves out the limits of `global` if it takes half a second to ask for them.
  defp await_limit(beam, limit) do
    status = fn -> Lan.status(beam) end

    NativeGossip.Dev.Await.until(
      "it has the limit #{limit}",
      status,
      &(limit in &1.repair_limits)
    )
  end

  test "an application starts once its cluster is there, or after the timeout" do
    epmd = Epmd.start_link()

    [a, b] =
      for name <- ~w(a b), do: Beam.start_link(name: "#{name}@127.0.0.1", epmd_port: epmd.port)

    config = [port: FreePort.udp(), multicast_if: "127.0.0.1"]

    children = [
      {Cluster.Supervisor, [[lan: [strategy: NativeGossip.Strategy, config: config]]]},
      {Await, topology: :lan, nodes: 1, timeout: 60_000}
    ]

    Beam.call_all([a, b], Inside, :start_application, [children])
    assert Beam.connected(a) == [b.name]
    assert Enum.any?(Lan.lines(a, :info), &(&1 =~ ~s(1 other node: connected to :"b@127.0.0.1")))

    await = &Beam.call(a, NativeGossip, :await, [:lan, [nodes: &1, timeout: 0]])
    assert {:ok, %{connected: [:"b@127.0.0.1"], absent: []}} = await.([a.name, b.name])
    assert {:error, %{absent: [:c@h]}} = await.([b.name, :c@h, :c@h])

    NativeGossip.Dev.Await.until(
      "b is heard",
      fn -> await.(1) end,
      &match?({:ok, %{heard: 1}}, &1)
    )

    Beam.call(a, Inside, :start_application, [[{Await, topology: :lan, nodes: 2, timeout: 0}]])
    assert List.last(Lan.lines(a, :warning)) =~ "Starting anyway"

    assert {:error, {:cluster_incomplete, %{connected: [_]}}} =
             Beam.call(a, Await, :start_link, [[nodes: 2, timeout: 0, on_timeout: :fail]])

    assert_held_start_is_shown(a, b)
  end

  # The call of `await/2` begins first, so it would have its finding by then.
  defp assert_held_start_is_shown(waiting, other) do
    options = [nodes: 2, timeout: 600_000]
    Beam.call(other, :erlang, :spawn, [NativeGossip, :await, [:lan, options]])
    start = Beam.call(waiting, :erlang, :spawn, [Await, :start_link, [options]])

    NativeGossip.Dev.Await.until(
      "it warns",
      fn -> Lan.warnings(waiting) end,
      &(:start_held in &1)
    )

    map = Beam.call(other, NativeGossip, :map, [:lan])
    assert [%{code: :start_held, faulty: ["a@127.0.0.1"], sentence: sentence}] = map.findings
    assert sentence =~ "waits for 2 other nodes, and is connected to 1 other node"
    assert Enum.filter(Lan.lines(waiting, :info), &(&1 =~ "start_held")) == [sentence]
    assert :start_held in Enum.map(Lan.doctor(waiting).findings, & &1.code)

    :ok = Beam.call(waiting, Inside, :stop_application, [])
    assert "#{Beam.call(other, NativeGossip, :map, [:lan])}" =~ sentence
    Beam.call(waiting, Process, :exit, [start, :kill])
    refute "#{Beam.call(other, NativeGossip, :map, [:lan])}" =~ "start_held"
  end

  test "it waits until global has the names of the connected nodes" do
    epmd = Epmd.start_link()
    [old, new] = for name <- ~w(old new), do: Global.start(epmd, name)
    :yes = Global.register(old, :singleton)
    Global.lock(old)
    Global.connect(new, old)

    assert {:ok, seen} = Beam.call(new, NativeGossip, :await, [:lan, [nodes: 1, timeout: 300]])
    assert seen.names_missing and seen.waited_ms >= 300
    assert Beam.call(new, Await, :start_link, [[nodes: 1, timeout: 0]]) == :ignore

    assert {:error, {:cluster_incomplete, %{names_missing: true}}} =
             Beam.call(new, Await, :start_link, [[nodes: 1, timeout: 0, on_timeout: :fail]])

    assert List.last(Lan.lines(new, :warning)) =~ ~r/names yet.* dead, frozen.* start fails/

    Global.release(old)
    assert Beam.call(new, Await, :start_link, [[nodes: 1, timeout: 60_000]]) == :ignore
    assert Global.owner(new, :singleton) == old.name

    assert {:ok, %{names_missing: false}} =
             Beam.call(new, NativeGossip, :await, [:lan, [nodes: 1]])
  end

  for changed <- [:new, :old] do
    test "it waits for the names if the #{changed} node's global can't be read" do
      epmd = Epmd.start_link()
      [old, new] = for name <- ~w(old new), do: Global.start(epmd, name)
      changed = [old: old, new: new][unquote(changed)]
      Global.change_layout(changed)
      :yes = Global.register(old, :singleton)
      Global.lock(old)
      Global.connect(new, old)

      await = &Beam.call(new, NativeGossip, :await, [:lan, [nodes: 1, timeout: &1]])
      assert {:ok, %{names_missing: true}} = await.(300)
      Global.release(old)
      assert {:ok, %{names_missing: false}} = await.(60_000)
      assert Global.owner(new, :singleton) == old.name

      Lan.join(changed, port: FreePort.udp(), multicast_if: "127.0.0.1")

      assert %{repairs_off: [:global], repair_limits: [:unknown_otp | _]} =
               await_limit(changed, :unknown_otp)

      assert Lan.warnings(changed) == []
    end
  end

  test "a node that leaves before its names have come doesn't count" do
    epmd = Epmd.start_link()

    # `global` asks for the lock five times a second, and would dial again if that met the
    # disconnect.
    no_dials = ~w(-kernel dist_auto_connect never)
    [old, new] = for name <- ~w(old new), do: Global.start(epmd, name, no_dials)
    Global.lock(old)
    Global.connect(new, old)

    {:ok, _timer} = Beam.call(new, :timer, :apply_after, [300, Node, :disconnect, [old.name]])
    options = [nodes: 1, timeout: 3_000]
    assert {:error, %{connected: []}} = Beam.call(new, NativeGossip, :await, [:lan, options])
  end

  test "it doesn't wait for names that never come" do
    epmd = Epmd.start_link()

    for {name, args} <- [
          apart: ~w(-connect_all false),
          grouped: ~w(-kernel global_groups [{group,['grouped@127.0.0.1']}])
        ] do
      beams = [Global.start(epmd, "beside_#{name}"), Global.start(epmd, "#{name}", args)]
      apply(Global, :connect, beams)

      for beam <- beams do
        options = [nodes: 1, timeout: 3_600_000]
        assert {:ok, _seen} = Beam.call(beam, NativeGossip, :await, [:lan, options])
      end

      Lan.join(List.last(beams), port: FreePort.udp(), multicast_if: "127.0.0.1")
      await_limit(List.last(beams), :no_names)
    end
  end

  @tag :slow
  test "a start that is held up remembers which peers send no names" do
    epmd = Epmd.start_link()
    [new, busy] = for name <- ~w(new busy), do: Global.start(epmd, name)
    apart = Global.start(epmd, "apart", ~w(-connect_all false))
    Global.lock(busy)
    Enum.each([busy, apart], &Global.connect(new, &1))

    options = [nodes: 2, timeout: 50_000, on_timeout: :fail]
    start = Task.async(fn -> Beam.call(new, Await, :start_link, [options]) end)
    await_answers(new)
    OsProcess.freeze(apart.os_pid)
    on_exit(fn -> OsProcess.kill(apart.os_pid) end)

    NativeGossip.Dev.Await.until("it logs", fn -> "#{Lan.lines(new)}" end, &(&1 =~ "start_held"))
    Global.release(busy)
    assert Task.await(start, :infinity) == :ignore
  end

  # Each look reads the view of `global`, and the second one begins once all peers have answered.
  defp await_answers(beam) do
    view = {NativeGossip.Otp.Global, :view, 2}
    {:module, _} = Beam.call(beam, Code, :ensure_loaded, [NativeGossip.Otp.Global])
    1 = Beam.call(beam, :erlang, :trace_pattern, [view, true, [:local, :call_count]])
    calls = fn -> elem(Beam.call(beam, :erlang, :trace_info, [view, :call_count]), 1) end
    NativeGossip.Dev.Await.until("its peers have answered", calls, &(&1 >= 2))
  end

  @tag :capture_log
  test "it waits for the whole timeout, and leaves nothing behind" do
    assert {:error, %{heard: nil} = seen} = NativeGossip.await(:nowhere, nodes: 1, timeout: 200)
    assert seen.waited_ms >= 200
    refute_received _

    children = [{Await, topology: :nowhere, nodes: 0}]
    {:ok, supervisor} = Supervisor.start_link(children, strategy: :rest_for_one)
    assert Supervisor.which_children(supervisor) == []
  end

  test "an invalid option is refused with what was expected" do
    for {options, message} <- [
          {[], ~r/option :nodes of .*: expected a number of other nodes.*got: nil/},
          {[nodes: [:b]], ~r/got: \[:b\]/},
          {[nodes: 1, timeout: :infinity], ~r/milliseconds, got: :infinity/},
          {[nodes: 0, timeout: 4_294_967_296], ~r/0 to 4294967295 milliseconds/},
          {[nodes: 0, timeout: "10s"], ~r/milliseconds, got: "10s"/},
          {[nodse: 1], ~r/expected :topology, :nodes, :timeout, :on_timeout, got: :nodse/},
          {:all, ~r/expected a keyword list/}
        ] do
      assert_raise ArgumentError, message, fn -> NativeGossip.await(:lan, options) end

      assert_raise ArgumentError, message, fn ->
        Await.child_spec([{:topology, :lan} | options])
      end
    end
  end

  test "options may be text" do
    assert {:ok, _seen} = NativeGossip.await(:lan, nodes: "0", timeout: "4294967295")

    assert {:error, _seen} =
             NativeGossip.await(:lan, nodes: " 9\n", timeout: "0\n", on_timeout: "fail")
  end
end
