defmodule NativeGossip.Topology.SupervisorTest do
  @moduledoc "Nothing stops the heartbeats."
  use NativeGossip.Test.StrategyCase

  alias NativeGossip.Dev.Await
  alias NativeGossip.Topology.{Directory, Entry}

  @probing [connect: {:net_kernel, :connect_node, []}]

  defp assert_sends(strategy) do
    sent = fn -> NativeGossip.counters(strategy).sent end
    # More than one slice of the loop holds.
    enough = sent.() + 40
    Await.until("it sends", sent, &(&1 > enough))
  end

  defp helpers(strategy) do
    supervisor = :sys.get_state(strategy).supervisor
    for {_id, pid, _, _} <- Supervisor.which_children(supervisor), do: pid
  end

  def block(_event, _measurements, _metadata, _config), do: Process.sleep(:infinity)

  @tag :slow
  test "heartbeats go on while net_kernel and a telemetry handler hang", %{port: port} do
    :telemetry.attach(__MODULE__, [:native_gossip, :group, :joined], &__MODULE__.block/4, nil)
    on_exit(fn -> :telemetry.detach(__MODULE__) end)
    :sys.suspend(:net_kernel)
    on_exit(fn -> :sys.resume(:net_kernel) end)

    assert_sends(start(port, [], @probing))
    assert NativeGossip.status(:lan).socket.open
  end

  test "a helper that dies comes back, and none outlives its strategy", %{port: port} do
    strategy = start(port, [seeds: "localhost"], @probing)
    loop = Entry.process(Directory.find!(:lan), :loop)
    [_, _, _, _, _, _] = killed = helpers(strategy) -- [loop]
    Enum.each(killed, &Process.exit(&1, :kill))

    alive = fn -> Enum.filter(helpers(strategy) -- killed, &is_pid/1) end
    helpers = Await.until("all are back", alive, &(length(&1) == 7))
    assert loop in helpers

    # The supervisor logs its end, and that must not come after the test.
    monitors = Enum.map([:sys.get_state(strategy).supervisor | helpers], &Process.monitor/1)
    Process.exit(strategy, :kill)
    for monitor <- monitors, do: assert_receive({:DOWN, ^monitor, _, _, _})
  end

  test "a topology outlives restarts of the application, and stays visible", %{port: port} do
    strategy = start(port, [], @probing)

    for _ <- 1..5 do
      :ok = Application.stop(:native_gossip)
      assert NativeGossip.status(:lan).socket.open
      :ok = Application.start(:native_gossip)
    end

    assert NativeGossip.topologies() == [lan: strategy]
  end

  test "a loop that doesn't get to say goodbye doesn't hold up the shutdown", %{port: port} do
    strategy = start(port)
    :sys.suspend(Entry.process(Directory.find!(:lan), :loop))
    assert GenServer.stop(strategy, :shutdown, 4_000) == :ok
  end
end
