defmodule NativeGossip.FullVmTest do
  @moduledoc "No process of ours crashes because the VM has no room for another."
  use ExUnit.Case, async: true

  import NativeGossip.Test.Global

  alias NativeGossip.Dev.{Await, Beam, Epmd, FreePort, Inside, Lan}
  alias NativeGossip.Test.Topology

  @moduletag :slow

  # A call into a full node needs a process too, so a single one fills it and runs the code.
  @prelude """
  alias NativeGossip.Diagnosis.Witness
  alias NativeGossip.Repair.{NameConfirmations, NameExchange}
  alias NativeGossip.Topology.{Connector, Directory, Entry, GlobalGuard}

  for app <- [:kernel, :stdlib, :elixir, :logger, :libcluster, :native_gossip],
      do: :code.ensure_modules_loaded(Application.spec(app, :modules))

  hog = fn -> NativeGossip.Otp.or_else(nil, fn -> spawn(Process, :sleep, [:infinity]) end) end

  stop = fn pid ->
    monitor = Process.monitor(pid)
    Process.exit(pid, :kill)
    receive do: ({:DOWN, ^monitor, _, _, _} -> :ok)
  end

  leaving = fn free, function ->
    {spare, hogs} = hog |> Stream.repeatedly() |> Enum.take_while(& &1) |> Enum.split(free)
    Enum.each(spare, stop)
    tap(function.(), fn _result -> Enum.each(hogs, stop) end)
  end

  entry = Directory.find!(:lan)
  """

  setup do
    epmd = Epmd.start_link()
    [a, b] = beams = for name <- ~w(a b), do: start(epmd, name, ~w(+P 1024))
    connect(a, b)
    await_sync(beams)
    %{a: a, b: b}
  end

  defp join(beam, options),
    do: Lan.join(beam, Keyword.merge([port: FreePort.udp(), multicast_if: "127.0.0.1"], options))

  defp run(%{a: a, b: b}, code),
    do: elem(Beam.call(a, Code, :eval_string, [@prelude <> code, [peer: b.name]]), 0)

  test "the guard watches a connection later, and repairs it", %{a: a, b: b} = context do
    :yes = register(b, :singleton)
    forget(a, b)
    guard = Beam.call(a, Process, :whereis, [NativeGossip.Topology.GlobalGuard])
    :ok = Beam.call(a, :sys, :suspend, [guard])
    join(a, [])

    run(context, "leaving.(0, fn -> :sys.resume(GlobalGuard) && :sys.get_state(GlobalGuard) end)")
    Await.until("it is repaired", fn -> owner(a, :singleton) end, & &1)
    assert Beam.call(a, Process, :alive?, [guard])
  end

  test "the guard stays alert for as long as it can't look", context do
    join(context.a, [])

    code = """
    leaving.(0, fn ->
      for _look <- 1..20, do: send(GlobalGuard, :look)
      :sys.get_state(GlobalGuard).looks_left
    end)
    """

    assert run(context, code) > 0
  end

  test "the pings of a stuck check or a repair fail, but don't end their caller", context do
    join(context.a, repair: false)
    code = "for free <- 0..12, do: leaving.(free, fn -> NameExchange.silent(peer) end)"
    results = run(context, code)
    assert {hd(results), List.last(results)} == {{:error, :system_limit}, {:ok, []}}
  end

  test "a restart of an exchange fails", context do
    join(context.a, repair: false)
    code = "leaving.(0, fn -> NativeGossip.Otp.Global.Restart.run(peer, nil, nil) end)"
    assert run(context, code) == :error
  end

  test "a peer's names are confirmed later", context do
    join(context.a, repair: false)

    code = """
    server = Process.whereis(NameConfirmations)
    confirm = fn -> NameConfirmations.all?(NameExchange.sides()) end
    {leaving.(0, confirm), confirm.(), Process.alive?(server)}
    """

    assert run(context, code) == {false, true, true}
  end

  test "the witness keeps its handler", context do
    join(context.a, repair: false)

    code = """
    leaving.(0, fn -> :telemetry.execute([Connector, :started], %{}, %{node: peer}) end)
    for handler <- :telemetry.list_handlers([Connector, :started]), do: handler.id
    """

    assert run(context, code) == [NativeGossip.Diagnosis.Witness]
  end

  test "the watchdog goes without a cut", %{a: a, b: b} = context do
    join(a, repair: [:address])

    code = """
    watchdog = Entry.process(entry, :watchdog)

    leaving.(0, fn ->
      GenServer.cast(watchdog, {:addresses_replaced, %{addresses: [{127, 0, 0, 1}]}})
      :sys.get_state(watchdog)
    end)
    """

    assert %NativeGossip.Repair.Watchdog{} = run(context, code)
    assert Beam.connected(a) == [b.name]
  end

  test "the watchdog doesn't cut a peer that it had no room to ask", %{a: a, b: b} = context do
    port = FreePort.udp()
    join(a, port: port, down_after: 4_000, repair: false)
    join(b, port: port, repair: false)
    Await.until("it is a peer", fn -> Lan.status(a).peers.connected end, &(&1 == 1))

    # The peer is idle, and sends no more heartbeats. So only a question shows that it lives.
    :ok = Beam.call(b, Inside, :stop_cluster, [])

    code = """
    watchdog = Entry.process(entry, :watchdog)
    watched = fn -> :sys.get_state(watchdog).watched end
    :erlang.trace_pattern({NativeGossip.Repair.Cut, :start, 4}, true, [:call_count])

    leaving.(0, fn -> Process.sleep(6_000) end)
    {Map.keys(watched.()), :erlang.trace_info({NativeGossip.Repair.Cut, :start, 4}, :call_count)}
    """

    assert run(context, code) == {[b.name], {:call_count, 0}}
  end

  defp join_with_connect(beam, connect) do
    spec = Topology.spec(FreePort.udp(), [repair: false], connect: connect)
    :ok = Beam.call(beam, Inside, :start_cluster, [[lan: spec]])
  end

  @attempts """
  connector = fn -> :sys.get_state(entry.strategy).connections.connector end

  await_attempts = fn ->
    busy? = fn _ -> connector.().attempts != %{} end
    Stream.interval(10) |> Stream.take_while(busy?) |> Stream.run()
  end
  """

  test "an own connect isn't called without room for a dial, but later", %{a: a} = context do
    join_with_connect(a, {Topology, :dial, []})
    kernel = Beam.call(a, Process, :whereis, [:net_kernel])

    code = """
    dial = {NativeGossip.Test.Topology, :dial, 1}
    :erlang.trace_pattern(dial, true, [:call_count])
    calls = fn :ok -> elem(:erlang.trace_info(dial, :call_count), 1) end

    attempt = fn ->
      send(entry.strategy, {:gossip_peer, :"gone@127.0.0.1"})
      await_attempts.()
    end

    # At first, there isn't even room for the process that runs the callbacks.
    full = for free <- [0, 3, 0], do: calls.(leaving.(free, attempt))
    {full, calls.(attempt.())}
    """

    assert run(context, @attempts <> code) == {[0, 0, 0], 1}
    assert Beam.call(a, Process, :whereis, [:net_kernel]) == kernel
  end

  test "a call that waits fails if no process can replace a dead one", %{a: a} = context do
    join_with_connect(a, {Topology, :ask, [{:unregistered, a.name}]})

    code = """
    for node <- [:"x@127.0.0.1", :"y@127.0.0.1"], do: send(entry.strategy, {:gossip_peer, node})
    {runner, _monitor} = connector.().queue.runner
    :sys.suspend(entry.strategy)
    stop.(runner)

    leaving.(0, fn ->
      :sys.resume(entry.strategy)
      await_attempts.()
    end)

    connector.().queue.waiting
    """

    assert run(context, @attempts <> code) == []
  end

  test "a round of lookups that only has room for some is repeated", context do
    join(context.a, repair: false, seeds: ["localhost:9"])

    code = """
    seeds = NativeGossip.Test.Topology.part(entry.strategy, NativeGossip.Topology.Seeds)
    names = for n <- 1..200, do: {"127.0.0.\#{n}", 9}
    :sys.replace_state(seeds, &put_in(&1.list.seeds, names))
    leaving.(15, fn -> send(seeds, :round) && :sys.get_state(seeds) end)
    """

    assert %NativeGossip.Topology.Seeds{} = run(context, code)
  end
end
