defmodule NativeGossip.LastReleaseTest do
  @moduledoc """
  The last release runs beside this checkout. That guards the hidden names which one version calls
  on the other, as listed in ARCHITECTURE.md.
  """
  use ExUnit.Case, async: true

  alias NativeGossip.{ClusterMap, Doctor, Peer, Status}
  alias NativeGossip.Dev.{Await, Beam, Epmd, FreePort, Inside, Lan, Mesh}
  alias NativeGossip.Test.{Global, LastRelease, Requirement}

  @moduletag :slow
  @moduletag skip: Requirement.unix() || LastRelease.missing()

  @secret "the secret of this test"
  @guard NativeGossip.Topology.GlobalGuard

  setup_all do
    %{release: LastRelease.build()}
  end

  setup do
    %{epmd: Epmd.start_link(), port: FreePort.udp()}
  end

  defp start(context, version, name, options \\ []) do
    code = if version == :old, do: context.release.code
    node = [name: "#{name}@127.0.0.1", epmd_port: context.epmd.port, args: Lan.resolve_flag()]
    Beam.start_link(node ++ [code: code] ++ options)
  end

  defp join(beam, context, options \\ [secret: @secret]) do
    options = [port: context.port, multicast_if: "127.0.0.1", heartbeat_interval: 200] ++ options
    :ok = Beam.call(beam, Inside, :start_application, [[{NativeGossip, options}]])
    beam
  end

  defp pair(context), do: [start(context, :old, "old"), start(context, :new, "new")]

  defp meet(context, options \\ [secret: @secret]) do
    beams = for beam <- pair(context), do: join(beam, context, options)
    Mesh.await(beams)
    beams
  end

  defp both_ways([one, other]), do: [{one, other}, {other, one}]

  defp run(beam, code, binding), do: elem(Beam.call(beam, Code, :eval_string, [code, binding]), 0)

  for {form, options} <- [
        plain: [secret: nil],
        sealed: [secret: @secret],
        signed: [secret: @secret, seal: false]
      ] do
    test "they meet by #{form} heartbeats", context do
      for beam <- meet(context, unquote(options)) do
        peers = fn -> Beam.call(beam, NativeGossip, :peers, [:lan]) end
        heard? = &match?([%{state: :connected, heartbeat_form: unquote(form)}], &1)
        Await.until("it hears the other", peers, heard?)
        assert Lan.warnings(beam) == []
      end
    end
  end

  test "each draws the map, and prints the other's results", context do
    beams = meet(context)
    join(start(context, :old, "stranger", cookie: :another), context)

    for beam <- beams,
        do: Await.until("it knows the cause", fn -> Lan.warnings(beam) end, &(:cookie in &1))

    for {one, other} <- both_ways(beams) do
      map = Beam.call(other, NativeGossip, :map, [:lan])
      assert Enum.count(map.nodes, &(&1.status == :answered)) == 2
      assert %{faulty: ["stranger@127.0.0.1"]} = Enum.find(map.findings, &(&1.code == :cookie))

      # That is how the Mix task and the dashboard draw another node's map.
      survey = Beam.call(other, NativeGossip.ClusterMap.Survey, :take, [:lan, 6_000])
      assembled = Beam.call(one, ClusterMap, :assemble, [survey, DateTime.utc_now()])
      report = Lan.doctor(other)

      for {module, function, result} <- [
            {String.Chars, :to_string, Lan.status(other)},
            {Status, :to_map, Lan.status(other)},
            {Peer, :table, Beam.call(other, NativeGossip, :peers, [:lan])},
            {Doctor.Report, :text, report},
            {Doctor.Report, :json, report},
            {ClusterMap, :text, assembled},
            {ClusterMap, :text, map},
            {ClusterMap, :html, map},
            {ClusterMap, :json, map}
          ] do
        printed = Beam.call(one, module, function, [result])
        assert inspect(printed, printable_limit: :infinity) =~ ~r/stranger@127.0.0.1.*cookie/
      end
    end
  end

  test "each tells the other where a node is", context do
    for {one, _other} <- both_ways(meet(context)) do
      ask = fn ->
        run(one, "NativeGossip.Resolve.Hearsay.ask(name, &{:ok, &1})", name: "#{one.name}")
      end

      Await.until(
        "it gets an answer",
        ask,
        &match?({:ok, %{addresses: [{127, 0, 0, 1} | _]}}, &1)
      )
    end
  end

  for {greeter, greeted} <- [old: :new, new: :old] do
    test "the #{greeter} guard greets the #{greeted} one", context do
      one = join(start(context, unquote(greeter), "a"), context)
      other = start(context, unquote(greeted), "b")
      guard = Beam.call(other, Process, :whereis, [@guard])
      :ok = Beam.call(other, :sys, :suspend, [guard])
      Global.connect(one, other)

      mailbox = fn -> elem(Beam.call(other, Process, :info, [guard, :messages]), 1) end
      Await.until("it is greeted", mailbox, &({:guarding, one.name} in &1))
    end
  end

  for {asker, answerer} <- [old: :new, new: :old] do
    test "the #{answerer} version answers the #{asker} doctor's test packets", context do
      beams = Enum.zip([:old, :new], meet(context))
      [asking, answering] = [beams[unquote(asker)], beams[unquote(answerer)]]
      Beam.call(answering, :erlang, :spawn, [Doctor, :run, [[answer: true, seconds: 600]]])

      arrived = fn -> Enum.sort(Lan.doctor(asking, to: "127.0.0.1").facts.to.arrived) end
      Await.until("both kinds are answered", arrived, &(&1 == [:multicast, :unicast]))
      assert %{doctor: tests, undecryptable: 0, malformed: 0} = Lan.status(answering).counters
      assert tests > 0
    end
  end

  test "both take the same lock for a repair", context do
    [old, new] = beams = pair(context)
    Global.connect(old, new)
    Global.await_sync(beams)

    # A repair holds its own lock while it waits for this one.
    Global.lock(old)
    Global.forget(old, new)

    keep_repairing = """
    alias NativeGossip.Repair.NameExchange
    {:stalled, stall} = NameExchange.progress(peer, NameExchange.sides()[peer], nil)
    spawn(fn -> for _ <- Stream.interval(10), do: NameExchange.restart(peer, stall) end)
    """

    [by_old, by_new] =
      for {one, other} <- both_ways(beams) do
        repairer = run(one, keep_repairing, peer: other.name)

        held = fn ->
          for beam <- beams,
              {resource, ^repairer, _} <- Beam.call(beam, :ets, :tab2list, [:global_locks]),
              do: {beam.name, resource}
        end

        lock = Await.until("it has the lock", held, &(&1 != []))
        Beam.call(one, Process, :exit, [repairer, :kill])
        lock
      end

    assert by_old == by_new
  end

  test "a node upgrades hot and goes back, without losing a connection or its child", context do
    [beam, peer] = beams = meet(context)
    Lan.count_losses(peer)
    :ok = Beam.call(beam, NativeGossip.Telemetry, :detach_log, [])
    old = Beam.call(beam, Application, :spec, [:native_gossip, :vsn])

    steps = [
      {:upgrade_app, [], Application.app_dir(:native_gossip)},
      {:downgrade_app, [old], context.release.folder}
    ]

    # A node that joins after each step shows that discovery and dials still work.
    Enum.reduce(steps, beams, fn {function, version, folder}, cluster ->
      arguments = [:native_gossip] ++ version ++ [to_charlist(folder)]
      assert {:ok, _unpurged} = Beam.call(beam, :release_handler, function, arguments)
      assert "#{Beam.call(beam, :code, :which, [Status])}" =~ folder <> "/"
      assert Beam.call(beam, :telemetry, :list_handlers, [[:native_gossip]]) == []
      assert for({:error, line} <- Beam.logs(beam), line =~ "undef,", do: line) == []

      restart_child(beam)
      cluster = [join(start(context, :new, "after_#{function}"), context) | cluster]
      tap(cluster, &Mesh.await/1)
    end)

    assert Lan.losses(peer) == []
  end

  # Its supervisor has the child spec that the last release made.
  defp restart_child(beam) do
    running = fn -> Beam.call(beam, NativeGossip, :topologies, []) end
    [lan: strategy] = running.()
    {:parent, supervisor} = Beam.call(beam, Process, :info, [strategy, :parent])
    Beam.call(beam, Process, :exit, [supervisor, :kill])
    Await.until("it has restarted", running, &match?([lan: pid] when pid != strategy, &1))
  end
end
