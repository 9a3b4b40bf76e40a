defmodule NativeGossipTest do
  @moduledoc """
  The facade: topologies of this BEAM are found by name, and whatever else is given harms nothing.
  """
  use ExUnit.Case

  alias NativeGossip.Dev.{Await, FreePort}
  alias NativeGossip.Test.Topology

  @moduletag :capture_log

  defp start(topologies) do
    topologies =
      for name <- topologies, do: {name, Topology.spec(FreePort.udp(), secret: "hunter2")}

    child = {Cluster.Supervisor, [topologies]}
    start_supervised!(Supervisor.child_spec(child, id: make_ref()))
  end

  defp refusal(asked) do
    assert_raise(ArgumentError, fn -> NativeGossip.counters(asked) end).message
  end

  test "a topology is found by its name, and by the pid of its strategy" do
    start([:wan, :lan])
    assert [lan: lan, wan: wan] = NativeGossip.topologies()
    assert %{sent: 0, received: _} = NativeGossip.counters(:lan)

    for pid <- [lan, wan], do: assert(%{sent: 0} = NativeGossip.counters(pid))

    assert %{topology: "wan", nodes: [%{status: :answered}]} = NativeGossip.map(wan)
    assert {:ok, %{heard: 0}} = NativeGossip.await(wan, nodes: 0)
    assert "#{NativeGossip.Doctor.run(topology: wan, seconds: 1)}" =~ ~r/^wan: /
  end

  test "Await takes the only topology that runs, whatever its name" do
    start([:wan])
    log = ExUnit.CaptureLog.capture_log(fn -> NativeGossip.Await.start_link(nodes: 0) end)
    assert log =~ "[libcluster:wan] waited"
  end

  test "a node's name may be text" do
    for names <- [["b@h", :c@h], " b@h, c@h\n"] do
      assert {:error, %{absent: [:b@h, :c@h]}} =
               NativeGossip.await(:lan, nodes: names, timeout: 0)
    end

    assert %NativeGossip.Probe.Result{node: :b@h} = NativeGossip.Probe.run("b@h")
  end

  test "a callback that libcluster can't call stops the start, and says what to write" do
    Process.flag(:trap_exit, true)

    for name <- [:connect, :list_nodes], wrong <- [&Node.connect/1, {Node, :list}] do
      message =
        ~r/option :#{name} of libcluster: expected {module, function, arguments}, as in {Node/

      assert_raise ArgumentError, message, fn -> NativeGossip.child_spec([{name, wrong}]) end

      topologies = [lan: Keyword.put(Topology.spec(FreePort.udp()), name, wrong)]
      assert {:error, reason} = Cluster.Supervisor.start_link([topologies])
      assert inspect(reason) =~ message
    end
  end

  test "a wrong disconnect doesn't stop the start, since nodes meet without it" do
    for wrong <- [&Node.disconnect/1, nil] do
      assert %{start: _start} = NativeGossip.child_spec(disconnect: wrong)

      topologies = [lan: Keyword.put(Topology.spec(FreePort.udp()), :disconnect, wrong)]
      assert {:ok, supervisor} = Cluster.Supervisor.start_link([topologies])
      Supervisor.stop(supervisor)
    end
  end

  test "a wrong option of a probe says what to write" do
    for option <- [connect: true, heard_from: "10.0.0.6", step_timeout: "1s", outside: :yes] do
      message = ~r/option :#{elem(option, 0)} of NativeGossip.Probe.run.2: expected/
      assert_raise ArgumentError, message, fn -> NativeGossip.Probe.run(:b@h, [option]) end
    end
  end

  test "a probe that crashes says where" do
    result = NativeGossip.Probe.run(:b@h, outside: [ours: :a@h, carrier: :wrong])
    assert result.cause == :probe_failed
    assert result.facts.reason =~ ~r/FunctionClauseError.*steps.ex:\d+: .*walk.3/s
  end

  test "a topology that does not run is refused with those that do" do
    supervisor = start([:lan, :wan])

    for unknown <- [:lann, supervisor, "lan", nil, 1, {:lan, node()}] do
      message = refusal(unknown)
      assert message =~ "#{inspect(unknown)} isn't a running topology"
      assert message =~ "Running: :lan, :wan"
    end
  end

  test "two topologies of one name run side by side, and are told apart by their pids" do
    supervisors = for _ <- 1..2, do: start([:lan])
    assert [lan: one, lan: other] = NativeGossip.topologies()
    assert Enum.sort([one, other]) == supervisors |> Enum.map(&strategy/1) |> Enum.sort()

    message = refusal(:lan)
    assert message =~ "topology :lan runs 2 times"
    for pid <- [one, other], do: assert(message =~ inspect(pid))
    for pid <- [one, other], do: assert(%{sent: 0} = NativeGossip.counters(pid))

    assert %{nodes: [%{status: :answered}]} = NativeGossip.map(:lan)

    GenServer.stop(one, :shutdown)
    Await.until("another one runs", &NativeGossip.topologies/0, &(length(&1) == 2))
    refute {:lan, one} in NativeGossip.topologies()
    assert {:lan, other} in NativeGossip.topologies()
  end

  test "a topology is no longer found once its strategy has stopped" do
    supervisor = start([:lan])
    strategy = strategy(supervisor)
    Supervisor.terminate_child(supervisor, :lan)
    assert refusal(:lan) =~ "Cluster.Supervisor"
    assert refusal(strategy) =~ "isn't a running topology"
  end

  defp strategy(supervisor) do
    [{:lan, strategy, :worker, _}] = Supervisor.which_children(supervisor)
    strategy
  end
end
