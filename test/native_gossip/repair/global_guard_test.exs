defmodule NativeGossip.Repair.GlobalGuardTest.Case do
  @moduledoc """
  The guard takes seconds to act, so its tests are in several modules, which run concurrently.
  """
  use ExUnit.CaseTemplate

  alias NativeGossip.Dev.{Await, Beam, Epmd, FreePort, Lan}
  alias NativeGossip.Topology.GlobalGuard

  using do
    quote do
      import NativeGossip.Repair.GlobalGuardTest.Case
      import NativeGossip.Test.Global

      alias NativeGossip.Dev.{Await, Beam, Lan, OsProcess}
      alias NativeGossip.Repair.NameExchange

      @moduletag :slow
    end
  end

  setup do
    %{epmd: Epmd.start_link()}
  end

  # Each topology has its own port, so only the tests connect nodes.
  def guard(beam) do
    Lan.join(beam, port: FreePort.udp(), multicast_if: "127.0.0.1")
    beam
  end

  def repairs(beams), do: Enum.count(Enum.flat_map(beams, &Lan.lines/1), &(&1 =~ "lost track"))

  def state(beam), do: Beam.call(beam, :sys, :get_state, [GlobalGuard])

  # The guard looks every 2 s, 15 times after the last change of a connection.
  def await_looks(beam, count) do
    looks_left = fn -> state(beam).looks_left end
    Await.until("it has looked #{count} times", looks_left, &(&1 <= 15 - count), within: 90_000)
  end

  def await_rest(beams) do
    watchers = fn -> Enum.map(beams, &state(&1).watchers) end

    Await.until(
      "no exchange is watched",
      watchers,
      &Enum.all?(&1, fn watchers -> watchers == %{} end)
    )
  end

  def connections(beams) do
    Beam.call_all(beams, :erlang, :nodes, [:visible, %{connection_id: true}])
  end

  def await_owner(beams, name) do
    owners = fn -> Enum.uniq(Enum.map(beams, &NativeGossip.Test.Global.owner(&1, name))) end
    Await.until("all agree on #{name}", owners, &match?([owner] when owner != nil, &1))
  end
end

defmodule NativeGossip.Repair.GlobalGuardTest.Repairs do
  use NativeGossip.Repair.GlobalGuardTest.Case, async: true

  alias NativeGossip.Test.CrossedDials

  test "a pair whose dials crossed gets each other's names", %{epmd: epmd} do
    [a, b, c] = for name <- ~w(a b c), do: start(epmd, name, CrossedDials.flags())
    CrossedDials.introduce(a, b, c)
    Enum.each([a, b], &guard/1)

    # Without a strategy that hears it, the third node stays cut off.
    Await.until("it is repaired", fn -> repairs([a, b]) end, &(&1 > 0))
    assert Beam.call_all([a, b], :global, :sync, []) == [:ok, :ok]
    assert register(a, :singleton) == :yes
    assert owner(b, :singleton) == a.name
  end

  test "a repair leaves one singleton, and keeps connections and others' locks", %{epmd: epmd} do
    [a, b, c] = beams = for name <- ~w(a b c), do: start(epmd, name)
    Enum.each([b, c], &connect(a, &1))
    await_sync(beams)
    before = connections(beams)

    :yes = register(b, :singleton)
    lock(c, :resource)
    forget(a, b)
    assert register(a, :singleton) == :yes

    Enum.each(beams, &guard/1)
    Await.until("it is repaired", fn -> repairs(beams) end, &(&1 > 0))
    await_sync(beams)
    await_owner(beams, :singleton)

    await_rest(beams)
    assert repairs(beams) == 1
    assert connections(beams) == before

    for beam <- beams,
        do: refute(Beam.call(beam, :global, :set_lock, [{:resource, :another}, [beam.name], 0]))
  end

  test "a node without this library is repaired, and keeps a leader's lock", %{epmd: epmd} do
    [ours, plain] = beams = [guard(start(epmd, "a")), start(epmd, "b")]
    remove_library(plain)
    connect(ours, plain)
    await_sync(beams)
    :yes = register(ours, :singleton)

    :ok = Beam.call(ours, :sys, :suspend, [NativeGossip.Topology.GlobalGuard])
    forget(plain, ours)
    lock(ours, :leader)
    :ok = Beam.call(ours, :sys, :resume, [NativeGossip.Topology.GlobalGuard])

    assert await_owner(beams, :singleton) == [ours.name]
    assert :leader in locked(plain)
  end
end

defmodule NativeGossip.Repair.GlobalGuardTest.Names do
  use NativeGossip.Repair.GlobalGuardTest.Case, async: true

  for guarded <- [[:owner, :other], [:owner], [:other]] do
    test "a node that is done but lacks a name gets it, with a guard on #{inspect(guarded)}", %{
      epmd: epmd
    } do
      [owner, other] = beams = for name <- ~w(a b), do: start(epmd, name)
      for {role, beam} <- [owner: owner, other: other], role in unquote(guarded), do: guard(beam)
      :yes = register(owner, :singleton)

      for beam <- beams,
          do: :ok = Beam.call(beam, :sys, :suspend, [NativeGossip.Topology.GlobalGuard])

      connect(owner, other)
      await_sync(beams)
      drop_names(other, owner)
      assert owner(other, :singleton) == nil

      for beam <- beams,
          do: :ok = Beam.call(beam, :sys, :resume, [NativeGossip.Topology.GlobalGuard])

      assert await_owner(beams, :singleton) == [owner.name]
    end
  end

  test "a name that comes and goes is left alone", %{epmd: epmd} do
    [a, b] = beams = [guard(start(epmd, "a")), start(epmd, "b")]
    connect(a, b)
    await_sync(beams)
    Beam.call(a, Kernel, :spawn, [NativeGossip.Test.Global, :flicker, [:job]])

    Beam.call(b, Kernel, :spawn, [NativeGossip.Test.Global, :churn, []])

    await_rest([a])
    assert repairs([a]) == 0
  end
end

defmodule NativeGossip.Repair.GlobalGuardTest.Busy do
  use NativeGossip.Repair.GlobalGuardTest.Case, async: true

  test "one lost name among many is found while others come and go", %{epmd: epmd} do
    [owner, other] = beams = for name <- ~w(a b), do: start(epmd, name)
    for name <- [:singleton | Enum.to_list(1..200)], do: :yes = register(owner, name)
    connect(owner, other)
    await_sync(beams)
    :ok = Beam.call(other, GenServer, :call, [:global_name_server, {:unregister, :singleton}])
    Beam.call(owner, Kernel, :spawn, [NativeGossip.Test.Global, :churn, []])

    guard(owner)
    assert await_owner(beams, :singleton) == [owner.name]
    await_rest([owner])
    assert repairs([owner]) == 1
  end

  test "a repair gets the lock although a third node keeps taking it", %{epmd: epmd} do
    [a, b, c] = beams = for name <- ~w(a b c), do: start(epmd, name)
    Enum.each([b, c], &connect(a, &1))
    await_sync(beams)
    :yes = register(b, :singleton)
    for _ <- 1..4, do: Beam.call(c, Kernel, :spawn, [NativeGossip.Test.Global, :churn, []])

    forget(a, b)
    guard(a)
    Await.until("it is repaired", fn -> repairs([a]) end, &(&1 > 0))
    assert owner(a, :singleton) == b.name
  end

  test "of two repairs at once, only one starts", %{epmd: epmd} do
    [a, b] = beams = for name <- ~w(a b), do: start(epmd, name)
    :yes = register(b, :singleton)
    connect(a, b)
    await_sync(beams)
    forget(a, b)

    arguments =
      for {beam, peer} <- [{a, b.name}, {b, a.name}], into: %{} do
        side = Beam.call(beam, NameExchange, :sides, [])[peer]
        {:stalled, stall} = Beam.call(beam, NameExchange, :progress, [peer, side, nil])
        {beam, [peer, stall]}
      end

    assert :postponed in Beam.call_all(beams, NameExchange, :restart, &arguments[&1])
    guard(a)
    assert await_owner(beams, :singleton) == [b.name]
  end
end

defmodule NativeGossip.Repair.GlobalGuardTest.Lock do
  use NativeGossip.Repair.GlobalGuardTest.Case, async: true

  test "a leaked lock is released, so that names and new nodes get through", %{epmd: epmd} do
    [a, b, c] = beams = for name <- ~w(a b c), do: start(epmd, name)
    connect(a, b)
    await_sync([a, b])
    before = connections([b])

    leak_lock(a, b)
    refute Beam.call(b, :global, :set_lock, [{:global, :another}, [a.name], 0])
    guard(a)
    Await.until("it is released", fn -> repairs([a]) end, &(&1 > 0))
    assert register(b, :singleton) == :yes
    assert connections([b]) == before

    leak_lock(a, b)
    connect(c, a)
    assert await_owner(beams, :singleton) == [b.name]
    assert repairs([a]) == 2
  end

  test "no lock is released while the status says that the repair is off", %{epmd: epmd} do
    [a, b] = beams = for name <- ~w(a b), do: start(epmd, name)
    connect(a, b)
    await_sync(beams)
    leak_lock(a, b)
    change_layout(a)
    guard(a)

    await_looks(a, 5)
    assert {Lan.status(a).repairs_off, repairs([a])} == {[:global], 0}
  end
end

defmodule NativeGossip.Repair.GlobalGuardTest.Visitors do
  use NativeGossip.Repair.GlobalGuardTest.Case, async: true

  setup %{epmd: epmd} do
    # Otherwise `global` would answer the end of each visit with cuts.
    no_cuts = ~w(-kernel prevent_overlapping_partitions false)
    [a, b] = for name <- ~w(a b), do: start(epmd, name, no_cuts)
    connect(a, b)
    await_sync([a, b])
    :yes = register(b, :singleton)

    # It exchanges no names, so its visits don't mend anything by accident.
    visitor = start(epmd, "c", ~w(-connect_all false))
    %{a: a, b: b, visitor: visitor}
  end

  # Each look of the guard sees another connection of the visitor.
  defp while_visited(beam, visitor, probe) do
    visit = fn ->
      Beam.call(visitor, Node, :disconnect, [beam.name])
      Beam.call(visitor, Node, :connect, [beam.name])
      probe.()
    end

    Await.until("it is repaired", visit, & &1)
  end

  test "a lost name is repaired while nodes come and go", %{a: a, b: b, visitor: visitor} do
    drop_names(a, b)
    guard(a)
    assert while_visited(a, visitor, fn -> owner(a, :singleton) end) == b.name
  end

  test "a leaked lock is released while nodes come and go", %{a: a, b: b, visitor: visitor} do
    leak_lock(a, b)
    guard(a)
    assert while_visited(a, visitor, fn -> repairs([a]) > 0 end)
    assert register(b, :later) == :yes
  end
end

defmodule NativeGossip.Repair.GlobalGuardTest.Stuck do
  use NativeGossip.Repair.GlobalGuardTest.Case, async: true

  test "a repair that can't get the lock is a finding, until the lock is free", %{epmd: epmd} do
    [a, b] = beams = for name <- ~w(a b), do: start(epmd, name)
    connect(a, b)
    await_sync(beams)
    :yes = register(b, :singleton)

    lock(a)
    forget(a, b)
    guard(a)
    log = fn -> Enum.join(Lan.lines(a, :warning), "\n") end
    Await.until("it warns", log, &(&1 =~ ~r/^\[global_stuck\].*net_setuptime/m))
    assert :global_stuck in Lan.warnings(a)
    assert repairs([a]) == 0
    assert :global_stuck in Enum.map(Lan.doctor(a).findings, & &1.code)

    release(a)
    assert await_owner(beams, :singleton) == [b.name]
    Await.until("it is over", fn -> Lan.warnings(a) end, &(:global_stuck not in &1))
  end
end

defmodule NativeGossip.Repair.GlobalGuardTest.Frozen do
  use NativeGossip.Repair.GlobalGuardTest.Case, async: true

  @no_ticks ~w(-kernel net_ticktime 3600)

  defp freeze(beam) do
    OsProcess.freeze(beam.os_pid)
    on_exit(fn -> OsProcess.kill(beam.os_pid) end)
  end

  defp await_blamed(beam) do
    blamed = fn -> for %{code: :global_stuck} = found <- Lan.status(beam).findings, do: found end
    Enum.flat_map(Await.until("it warns", blamed, &(&1 != [])), & &1.nodes)
  end

  test "a repair waits for a frozen third node, and the finding names that one", %{epmd: epmd} do
    [a, b, c] = beams = for name <- ~w(a b c), do: start(epmd, name, @no_ticks)
    Enum.each([b, c], &connect(a, &1))
    await_sync(beams)
    for beam <- [a, b], do: :yes = register(beam, beam.name)

    forget(a, b)
    freeze(c)
    guard(a)
    assert await_blamed(a) == ["#{c.name}"]
    assert {repairs([a]), owner(b, a.name)} == {0, a.name}

    OsProcess.signal(c.os_pid, "CONT")
    assert await_owner(beams, b.name) == [b.name]
    Await.until("it is over", fn -> Lan.warnings(a) end, &(:global_stuck not in &1))
    assert Enum.count(Lan.lines(a), &(&1 =~ "[global_stuck]")) == 1
  end

  test "a new node names a frozen one that only its peer knows", %{epmd: epmd} do
    [new, old, frozen] = for name <- ~w(a b c), do: start(epmd, name, @no_ticks)
    connect(old, frozen)
    await_sync([old, frozen])
    freeze(frozen)

    connect(guard(new), old)
    assert await_blamed(new) == ["#{frozen.name}"]
    assert Beam.connected(new) == [old.name]
  end
end

defmodule NativeGossip.Repair.GlobalGuardTest.LeavesAlone do
  use NativeGossip.Repair.GlobalGuardTest.Case, async: true

  setup %{epmd: epmd} do
    [a, b, _c] = beams = for name <- ~w(a b c), do: guard(start(epmd, name))
    connect(a, b)
    await_sync([a, b])
    %{beams: beams}
  end

  defp join_slowly([a, _b, c] = beams, go_on) do
    connect(c, a)

    # By then, either end would have repaired a stall.
    Await.until("it is unfinished", fn -> state(c).unfinished end, &is_map_key(&1, a.name))
    await_looks(c, 7)

    go_on.()
    await_sync(beams)
    assert repairs(beams) == 0
  end

  test "a lock that is held for long causes no repair", %{beams: [a | _] = beams} do
    lock(a)
    join_slowly(beams, fn -> release(a) end)
  end

  test "a slow name conflict causes no repair", %{beams: [a, _b, c] = beams} do
    for beam <- [a, c], do: :yes = register(beam, :singleton, &slow_resolve/3)
    join_slowly(beams, fn -> Enum.each([a, c], &release/1) end)
  end

  test "a suspended global causes no repair", %{beams: [_a, b, _c] = beams} do
    :ok = Beam.call(b, :sys, :suspend, [:global_name_server])
    join_slowly(beams, fn -> Beam.call(b, :sys, :resume, [:global_name_server]) end)
  end
end

defmodule NativeGossip.Repair.GlobalGuardTest.Rests do
  use NativeGossip.Repair.GlobalGuardTest.Case, async: true

  test "two nodes with a guard send each other nothing once they are done", %{epmd: epmd} do
    no_ticks = ~w(-kernel net_ticktime 3600)
    [a, b] = beams = for name <- ~w(a b), do: guard(start(epmd, name, no_ticks))
    :yes = register(a, :singleton)
    connect(a, b)
    await_sync(beams)

    packets = fn -> Beam.call(a, NativeGossip.Otp, :connection, [b.name]).received end

    await_looks(a, 1)
    await_rest(beams)
    before = packets.()
    await_looks(a, 5)
    assert packets.() == before
  end

  test "a healthy peer without a guard is asked once, however late it answers", %{epmd: epmd} do
    [ours, plain] = beams = for name <- ~w(a b), do: start(epmd, name)
    connect(ours, plain)
    await_sync(beams)
    question = {:global, :info, 0}
    1 = Beam.call(plain, :erlang, :trace_pattern, [question, true, [:call_count]])

    :ok = Beam.call(plain, :sys, :suspend, [:global_name_server])
    await_looks(guard(ours), 3)
    :ok = Beam.call(plain, :sys, :resume, [:global_name_server])
    await_looks(ours, 7)
    assert Beam.call(plain, :erlang, :trace_info, [question, :call_count]) == {:call_count, 1}
  end

  test "nodes that exchange no names are left alone, and the guard comes to rest",
       %{epmd: epmd} do
    [a | others] =
      beams = [
        start(epmd, "a"),
        start(epmd, "b", ~w(-connect_all false)),
        start(epmd, "c", ~w(-kernel global_groups [{group,['c@127.0.0.1']}])),
        start(epmd, "d", ~w(-hidden))
      ]

    Enum.each(beams, &guard/1)
    Enum.each(others, &connect(a, &1))
    Await.until("it watches", fn -> state(a).watchers end, &(&1 != %{}))

    Enum.each(beams, &await_looks(&1, 15))
    await_rest(beams)
    refute :global_stuck in Lan.warnings(a)
    assert repairs(beams) == 0
  end
end
