defmodule NativeGossip.Topology.ConnectorTest do
  use ExUnit.Case, async: true

  import ExUnit.CaptureLog
  require Logger

  alias Cluster.Strategy.State
  alias NativeGossip.Topology.Connector
  alias NativeGossip.Test.{Connecting, Topology}

  setup do
    # As the strategy does: the attempts are linked.
    Process.flag(:trap_exit, true)

    cluster = %State{
      topology: :lan,
      connect: {Topology, :ask, [self()]},
      list_nodes: {Topology, :list, [[:connected@host]]}
    }

    %{connector: Connector.new(cluster), cluster: cluster}
  end

  defp ended(connector) do
    receive do
      message ->
        case Connector.handle(connector, message) do
          {{outcome, node}, connector} -> {node, outcome, Connector.forget(connector, node)}
          {:ignore, connector} -> ended(connector)
        end
    end
  end

  defp start(connector, node), do: Connector.start(connector, node, &Connecting.connect/2)

  # Without own callbacks, attempts are tasks. These ask the test instead of dialling.
  defp with_defaults(cluster) do
    defaults = [connect: {Node, :connect, []}, list_nodes: {:erlang, :nodes, [:connected]}]
    Connector.new(struct!(cluster, defaults))
  end

  defp start_task(connector, node) do
    test = self()
    Connector.start(connector, node, fn _cluster, node -> Topology.ask(test, node) end)
  end

  @tag :capture_log
  test "the result of connect becomes the outcome", %{connector: connector} do
    outcomes = [{true, :connected}, {false, :unreachable}, {:ignored, :unreachable}]

    for {answer, outcome} <- outcomes, reduce: connector do
      connector ->
        connector = start(connector, :a@host)
        assert_receive {:connect, :a@host, task}
        send(task, {:answer, answer})
        assert {:a@host, ^outcome, connector} = ended(connector)
        connector
    end
  end

  test "a task that crashes is an unreachable node", %{cluster: cluster} do
    connector = cluster |> with_defaults() |> start_task(:a@host)
    assert_receive {:connect, :a@host, task}
    Process.exit(task, :kill)
    assert {:a@host, :unreachable, _} = ended(connector)
  end

  test "a node that list_nodes has already counts as connected", %{connector: connector} do
    connector = start(connector, :connected@host)
    assert {:connected@host, :connected, _} = ended(connector)
    refute_received {:connect, _, _}
  end

  test "tasks are in flight side by side", %{cluster: cluster} do
    nodes = for n <- 1..16, do: :"n#{n}@host"
    connector = Enum.reduce(nodes, with_defaults(cluster), &start_task(&2, &1))

    tasks =
      for node <- nodes do
        assert_receive {:connect, ^node, task}
        task
      end

    send(List.last(tasks), {:answer, :ok})
    assert {:n16@host, :connected, connector} = ended(connector)

    # Its attempt has ended, so there may be another one.
    start_task(connector, :n16@host)
    assert_receive {:connect, :n16@host, _}
  end

  # What became of a peer is logged when its state changes, which the Rust half knows.
  test "an attempt logs nothing, whatever its outcome", %{connector: connector} do
    log =
      capture_log(fn ->
        for answer <- [true, false, :ignored], reduce: connector do
          connector ->
            connector = start(connector, :silent@host)
            assert_receive {:connect, :silent@host, task}
            send(task, {:answer, answer})
            {:silent@host, _, connector} = ended(connector)
            connector
        end
      end)

    refute log =~ "silent@host"
  end

  def log_event(_event, _measurements, %{node: node}, nil), do: Logger.warning("handled #{node}")

  test "a handler of libcluster's telemetry events can log", %{cluster: cluster} do
    :telemetry.attach(__MODULE__, [:libcluster, :connect_node, :ok], &__MODULE__.log_event/4, nil)
    on_exit(fn -> :telemetry.detach(__MODULE__) end)
    cluster = %{cluster | connect: {Topology, :tell, [self(), true]}}

    assert capture_log(fn -> Connector.attempt(cluster, :new@host, &Connecting.connect/2) end) =~
             "handled new@host"
  end

  def connect_aloud(answer, node) do
    Logger.warning("connects to #{node}")
    if answer == :raise, do: raise("cannot connect to #{node}"), else: answer
  end

  def list_aloud do
    Logger.warning("lists the nodes")
    []
  end

  test "a custom connect or list_nodes can still log" do
    for answer <- [true, false, :raise, :nonsense] do
      connect = {__MODULE__, :connect_aloud, [answer]}
      list_nodes = {__MODULE__, :list_aloud, []}
      cluster = %State{topology: :lan, connect: connect, list_nodes: list_nodes}

      log =
        capture_log(fn ->
          connector = cluster |> Connector.new() |> start(:loud@host)
          assert {:loud@host, _, _} = ended(connector)
        end)

      assert log =~ "lists the nodes"
      assert log =~ "connects to loud@host"
      refute log =~ "connected to :loud@host"
      refute log =~ "unable to connect to :loud@host"
      # A crash is told, also where libcluster cannot make sense of the answer.
      if answer == :raise, do: assert(log =~ "cannot connect to loud@host")
      if answer == :nonsense, do: assert(log =~ ":nonsense")
    end
  end

  test "a task that a nodeup or nodedown has overtaken has no outcome", %{cluster: cluster} do
    connector = cluster |> with_defaults() |> start_task(:a@host) |> Connector.forget(:a@host)
    assert_receive {:connect, :a@host, task}
    send(task, {:answer, {:error, []}})
    assert_receive {:DOWN, _, _, ^task, _} = message
    assert {:ignore, _} = Connector.handle(connector, message)
  end

  test "a task that does not return is killed at its deadline, and the node is unreachable",
       %{cluster: cluster} do
    connector = start_task(%{with_defaults(cluster) | deadline: 500}, :a@host)
    assert_receive {:connect, :a@host, task}
    assert {:a@host, :unreachable, _} = ended(connector)
    refute Process.alive?(task)
  end

  test "an own callback has no deadline", %{connector: connector, cluster: cluster} do
    connector = start(%{connector | deadline: 0}, :slow@host)
    assert_receive {:connect, :slow@host, runner}

    # A task that starts later is overdue later.
    connector = start_task(%{connector | cluster: with_defaults(cluster).cluster}, :a@host)
    assert {:a@host, :unreachable, _} = ended(connector)
    assert Process.alive?(runner)
  end
end
