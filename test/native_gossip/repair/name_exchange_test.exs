defmodule NativeGossip.Repair.NameExchangeTest do
  @moduledoc """
  Single repairs, without a guard. Node `a` has forgotten `b`, and repairs that. `b` doesn't have
  this library.
  """
  use ExUnit.Case, async: true

  import NativeGossip.Test.Global

  alias NativeGossip.Dev.{Await, Beam, Epmd, FreePort, Lan}
  alias NativeGossip.Otp
  alias NativeGossip.Repair.NameExchange
  alias NativeGossip.Test.LateGreeting

  @moduletag :slow

  setup do
    epmd = Epmd.start_link()
    [a, b] = beams = for name <- ~w(a b), do: start(epmd, name, ~w(+P 1024))
    connect(a, b)
    await_sync(beams)
    for beam <- beams, do: :yes = register(beam, beam.name)
    remove_library(b)
    forget(a, b)

    {:stalled, stall} = progress(a, b)
    %{a: a, b: b, stall: stall, epmd: epmd}
  end

  defp progress(a, b, earlier \\ nil) do
    side = Beam.call(a, NameExchange, :sides, [])[b.name]
    Beam.call(a, NameExchange, :progress, [b.name, side, earlier])
  end

  defp restart(%{a: a, b: b, stall: stall}),
    do: Beam.call(a, NameExchange, :restart, [b.name, stall])

  # On a busy machine, a ping may time out and postpone the repair.
  defp repair(%{a: a, b: b} = context) do
    Await.until("it is repaired", fn -> restart(context) end, &(&1 == :restarted), within: 20_000)
    await_sync([a, b])
    assert {owner(a, b.name), owner(b, a.name)} == {b.name, a.name}
  end

  defp await_locks(beams, resources) do
    expected = Enum.map(beams, fn _beam -> resources end)
    locked = fn -> Enum.map(beams, &locked/1) end
    Await.until("each has the locks #{inspect(resources)}", locked, &(&1 == expected))
  end

  test "each repair keeps the locks of both nodes, until they are released", context do
    %{a: a, b: b} = context
    lock(a, :of_a)
    lock(b, :of_b)
    repair(context)
    await_locks([a, b], [:of_a, :of_b])

    forget(a, b)
    repair(context)
    await_locks([a, b], [:of_a, :of_b])

    release(a)
    await_locks([a, b], [:of_b])
    release(b)
    await_locks([a, b], [])
  end

  test "a lock that was kept ends with its holder, or with the connection", context do
    %{a: a, b: b} = context
    lock(a, :of_a, [b.name])
    lock(b, :of_b, [a.name])
    repair(context)
    assert {locked(a) -- [:global], locked(b) -- [:global]} == {[:of_b], [:of_a]}

    holder = Beam.call(a, Process, :whereis, [NativeGossip.Test.Global])
    Beam.call(a, Process, :exit, [holder, :kill])
    await_locks([b], [])

    Beam.call(a, Node, :disconnect, [b.name])
    await_locks([a], [])
  end

  # Each is a row that a later OTP might have.
  for node <- [:a, :b],
      {what, table, row} <- [
        {"lock", :global_locks, {:resource, :requester, [], :newer}},
        {"holder", :global_locks, {:resource, :requester, [{:pid, :monitor, :newer}]}},
        {"monitor", :global_node_resources, {{:node, :newer}, %{}}}
      ] do
    test "an unknown kind of #{what} on #{node} postpones it, and changes neither node",
         context do
      %{a: a, b: b} = context
      lock(a, :of_a)
      lock(b, :of_b)
      insert_row(context[unquote(node)], unquote(table), unquote(Macro.escape(row)))

      tables = fn ->
        for beam <- [a, b],
            table <- [:global_locks, :global_names, :global_node_resources],
            do: Enum.sort(Beam.call(beam, :ets, :tab2list, [table]))
      end

      before = tables.()
      assert restart(context) == :postponed
      assert tables.() == before
    end
  end

  test "the status shows that it is off if this node's tables are unknown", %{a: a} do
    Lan.join(a, port: FreePort.udp(), multicast_if: "127.0.0.1")
    assert Lan.status(a).repairs_off == []

    insert_row(a, :global_node_resources, {{:node, :newer}, %{}})
    status = Await.until("it is off", fn -> Lan.status(a) end, &(&1.repairs_off == [:global]))
    assert :unknown_otp in status.repair_limits
  end

  # The last case leaves too little room for the repair's own pings.
  for {node, count} <- [a: 950, b: 950, a: 1022] do
    test "it is postponed while #{node} runs #{count} of 1024 processes", context do
      %{a: a, b: b} = context
      filler = fill_processes(a, context[unquote(node)], unquote(count))
      assert restart(context) == :postponed
      assert owner(b, a.name) == a.name

      Beam.call(a, Process, :exit, [filler, :kill])
      repair(context)
    end
  end

  test "it is postponed while a third node is at its process limit", context do
    %{a: a, b: b, epmd: epmd} = context
    third = start(epmd, "c", ~w(+P 1024 -connect_all false))
    connect(a, third)
    fill_processes(a, third, :infinity)
    assert restart(context) == :postponed
    assert owner(b, a.name) == a.name
  end

  # Like a node in another language, it would never answer a request for the lock.
  test "a third node that takes no calls neither postpones nor blocks it", context do
    %{a: a, b: b, epmd: epmd} = context
    third = start(epmd, "c", ~w(-connect_all false))
    connect(a, third)
    refuse_calls(third)
    :ok = Beam.call(third, :sys, :suspend, [:global_name_server])

    Await.until("it is repaired", fn -> restart(context) end, &(&1 == :restarted), within: 20_000)
    Await.until("it has the name", fn -> owner(a, b.name) end, &(&1 == b.name))
    assert register(b, :later) == :yes
  end

  # If `a` got to know `b` from the third node, the late answer of `b` would delete that lock.
  test "a node that joins meanwhile can't introduce the pair, which would cost a lock", context do
    %{a: a, b: b, epmd: epmd} = context
    forget(b, a)
    third = start(epmd, "c")
    connect(b, third)
    Await.until("those two are done", fn -> exchanges(third) end, &(&1 == %{b.name => :done}))

    intercept(a, {LateGreeting, :hold, [b.name]})
    {:stalled, stall} = progress(a, b)

    repairer =
      Beam.call(a, Kernel, :spawn, [NativeGossip.Test.Global, :keep_repairing, [b.name, stall]])

    Await.until("it has restarted", fn -> exchanges(a) end, &(&1[b.name] == :working))

    # However slow this test is, the repair mustn't get tired of waiting.
    pause(a, repairer)
    lock(b, :of_b, [a.name])

    attempt = {:global, :lock_nodes_safely, 3}
    1 = Beam.call(third, :erlang, :trace_pattern, [attempt, true, [:call_count]])
    connect(a, third)

    refused? = fn ->
      Beam.call(third, :erlang, :trace_info, [attempt, :call_count]) >= {:call_count, 2}
    end

    introduced? = fn -> exchanges(a)[third.name] == :done end
    Await.until("the third node has tried", fn -> refused?.() or introduced?.() end, & &1)
    refute introduced?.()

    LateGreeting.answer(a, :link)
    release(a)
    await_sync([a, b, third])
    assert :of_b in locked(a)
  end

  # Otherwise only `b` could begin the exchange, and a node that joins can keep it from that.
  test "after the greetings, it only keeps the lock on third nodes", context do
    %{a: a, b: b, stall: stall, epmd: epmd} = context
    third = start(epmd, "c", ~w(-connect_all false))
    connect(a, third)
    pause(a, Beam.call(a, Otp.Global, :view, [a.name]).locker)

    Beam.call(a, Kernel, :spawn, [NativeGossip.Test.Global, :keep_repairing, [b.name, stall]])
    Await.until("it has restarted", fn -> exchanges(a) end, &(&1[b.name] == :working))

    holders = fn beam ->
      for {:global, _id, holders} <- Beam.call(beam, :ets, :tab2list, [:global_locks]),
          {pid, _monitor} <- holders,
          node(pid) == a.name,
          do: pid
    end

    Await.until("it is released", fn -> Enum.map([a, third], holders) end, &match?([[], [_]], &1))
  end

  defp exchanges(beam), do: Beam.call(beam, Otp.Global, :view, [beam.name]).exchanges

  test "it leaves no lock on a third node, although its caller lives on", context do
    %{a: a, b: b, stall: stall, epmd: epmd} = context
    third = start(epmd, "c", ~w(-connect_all false))
    connect(a, third)

    code = """
    outcome = NativeGossip.Repair.NameExchange.restart(peer, stall)
    {outcome, :erpc.call(third, :ets, :tab2list, [:global_locks])}
    """

    binding = [peer: b.name, stall: stall, third: third.name]
    repair = fn -> elem(Beam.call(a, Code, :eval_string, [code, binding]), 0) end
    assert {_, []} = Await.until("it is repaired", repair, &match?({:restarted, _}, &1))
  end

  test "a peer that is at its process limit neither ends a stall nor causes one", context do
    %{a: a, b: b, stall: stall} = context
    filler = fill_processes(a, b, :infinity)
    assert progress(a, b) == :working
    assert progress(a, b, stall) == {:stalled, stall}

    Beam.call(a, Process, :exit, [filler, :kill])
    repair(context)
    fill_processes(a, b, :infinity)
    assert progress(a, b) == :done
  end
end
