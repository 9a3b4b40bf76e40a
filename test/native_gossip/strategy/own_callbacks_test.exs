defmodule NativeGossip.Strategy.OwnCallbacksTest do
  @moduledoc "A topology's own `connect` and `list_nodes` run as with the stock strategy."
  use NativeGossip.Test.StrategyCase

  alias NativeGossip.Dev.Await
  alias NativeGossip.Diagnosis.Causes
  alias NativeGossip.Test.Topology
  alias NativeGossip.Topology.{Directory, Reporter}

  @defaults [
    connect: {:net_kernel, :connect_node, []},
    list_nodes: {:erlang, :nodes, [:connected]}
  ]

  # A callback that tells the test, and then runs the function that it gets.
  def obey(test, node \\ :any) do
    send(test, {:called, node, self()})
    receive do: ({:run, function} -> function.())
  end

  defp start_with(port, callback),
    do: start(port, [], Keyword.put(@defaults, callback, {__MODULE__, :obey, [self()]}))

  # Returns when the strategy has handled them.
  defp announce(strategy, nodes) do
    Enum.each(nodes, &send(strategy, {:gossip_peer, &1}))
    :sys.get_state(strategy)
  end

  defp answer(node, function) do
    assert_receive {:called, ^node, pid}
    send(pid, {:run, function})
    pid
  end

  test "calls of list_nodes take turns in one process", %{port: port} do
    nodes = [:a@host, :b@host, :c@host]
    port |> start_with(:list_nodes) |> announce(nodes)
    assert [_one] = Enum.uniq(for _node <- nodes, do: answer(:any, fn -> nodes end))
  end

  test "a crash only fails its own attempt, and frees its locks", context do
    strategy = start_with(context.port, :connect)
    judged(context, strategy, [signed(name: "a@host")])
    assert_receive {:called, :a@host, pid}
    judged(context, strategy, [signed(name: "b@host")])

    lock = fn -> :global.set_lock({:join, self()}, [node()], 0) end
    send(pid, {:run, fn -> lock.() && raise "no database" end})
    answer(:b@host, fn -> true end)
    Await.until("the lock is free", lock, & &1)

    assert_receive {:line, :info, "unable to connect to :a@host" <> _}
    assert_receive {:line, :info, "connected to :b@host"}
    assert {:connect_crashed, "** (RuntimeError) no database"} = Causes.last_attempt(:a@host)
  end

  test "no attempt is lost if a callback empties its mailbox, or its process dies", context do
    context.port |> start_with(:connect) |> announce([:a@host, :b@host, :c@host])

    answer(:a@host, fn -> receive(do: (_any -> false), after: (0 -> false)) end)

    first =
      answer(:b@host, fn ->
        spawn_link(fn -> exit(:linked) end)
        Process.sleep(:infinity)
      end)

    assert answer(:c@host, fn -> false end) != first
  end

  test "while a callback hangs, the topology goes on, and a node only waits once", context do
    strategy = start_with(context.port, :connect)
    announce(strategy, [:a@host, :b@host, :b@host, :gone@host, :b@host, :last@host])
    send(strategy, {:nodedown, :gone@host, []})
    assert_receive {:called, :a@host, pid}

    sent = NativeGossip.status(strategy).counters.sent
    Await.until("it sends", fn -> NativeGossip.counters(strategy).sent end, &(&1 > sent))

    # Its outcome no longer counts, but the others still have to wait for it.
    send(strategy, {:nodedown, :a@host, []})
    announce(strategy, [])
    refute_received {:called, _node, _pid}

    for node <- [:b@host, :last@host] do
      send(pid, {:run, fn -> false end})
      assert_receive {:called, next, ^pid}
      assert next == node
    end
  end

  test "a call that is overdue goes on, and is a finding until it returns", context do
    strategy = start_with(context.port, :connect)
    :sys.replace_state(strategy, &put_in(&1.connections.connector.queue.patience, 0))
    announce(strategy, [:a@host])
    assert_receive {:line, :warning, "[callback_slow] " <> line}
    assert line =~ ":a@host"

    found? = fn -> Enum.any?(NativeGossip.status(:lan).findings, &(&1.code == :callback_slow)) end
    assert found?.()
    answer(:a@host, fn -> true end)
    Await.until("it is over", found?, &not/1)
  end

  test "a slow call only warns once, and a call that has returned never does", context do
    strategy = start_with(context.port, :connect)
    queue = announce(strategy, [:a@host, :b@host]).connections.connector.queue
    %{running: returned, waiting: [{running, :b@host, _call}]} = queue
    answer(:a@host, fn -> true end)
    assert_receive {:called, :b@host, _pid}

    # The test stands in for the timers of both calls.
    send(strategy, {:overdue, returned, :a@host})
    send(strategy, {:overdue, running, :b@host})
    send(strategy, :any_later_message)
    announce(strategy, [])

    # The reporter logs events in their order, so this one comes last.
    Reporter.report(Directory.find!(:lan), {:callback_slow, %{node: :last@host}})

    for node <- [":b@host", ":last@host"] do
      assert_receive {:line, :warning, "[callback_slow] " <> line}
      assert line =~ node
    end
  end

  test "after a drain, the running call ends, and no other begins", context do
    strategy = start_with(context.port, :connect)
    judged(context, strategy, [signed(name: "a@host")])
    assert_receive {:called, :a@host, pid}
    announce(strategy, [:b@host])

    # The loop may announce a peer just before it learns of the drain.
    NativeGossip.drain(:lan)
    announce(strategy, [:late@host])

    send(pid, {:run, fn -> true end})
    assert_receive {:line, :info, "connected to :a@host"}
    assert %{attempts: attempts, queue: queue} = announce(strategy, []).connections.connector
    assert {attempts, queue.running, queue.waiting} == {%{}, nil, []}
    refute_received {:called, _node, _pid}
  end

  for traps? <- [false, true] do
    if traps?, do: @tag(:slow)

    test "a callback that hangs ends with the strategy, with trap_exit #{traps?}", context do
      context.port |> start_with(:connect) |> announce([:a@host])
      test = self()

      pid =
        answer(:a@host, fn ->
          Process.flag(:trap_exit, unquote(traps?))
          Topology.ask(test, :a@host)
        end)

      assert_receive {:connect, :a@host, ^pid}
      monitor = Process.monitor(pid)
      stop()
      assert_receive {:DOWN, ^monitor, _, _, reason}
      assert reason == unquote(if traps?, do: :killed, else: :shutdown)
    end
  end
end
