defmodule NativeGossip.Upgrade.RestartTest do
  @moduledoc "How an upgrade stops and starts the topologies of a VM, tried in this one."
  use ExUnit.Case, async: false

  alias NativeGossip.Dev.FreePort
  alias NativeGossip.{Native, Upgrade}

  @moduletag :capture_log

  @secret "of the upgrade's test, and of nothing else"

  test "stopping the topologies closes all loops" do
    config = [port: FreePort.udp(), multicast_if: "127.0.0.1", secret: @secret]
    topologies = [stopped: [strategy: NativeGossip.Strategy, config: config]]
    start_supervised!({Cluster.Supervisor, [topologies]})

    for _ <- 1..100 do
      :ok = Upgrade.stop_topologies()
      assert Native.loops() == 0
      :ok = Upgrade.start_topologies()
    end
  end

  # The version that comes refuses what the one before took.
  def start_refused_later(starts, state) do
    :counters.add(starts, 1, 1)
    wrong? = :counters.get(starts, 1) > 1
    NativeGossip.Strategy.start_link([if(wrong?, do: %{state | config: [port: 0]}, else: state)])
  end

  # It calls a function that is no more, with what may be options.
  def start_undefined_later(starts, state) do
    :counters.add(starts, 1, 1)

    if :counters.get(starts, 1) > 1,
      do: apply(NoLongerThere, :start_link, [state]),
      else: NativeGossip.Strategy.start_link([state])
  end

  test "a topology that doesn't restart is named with the reason and the remedy" do
    config = [port: FreePort.udp(), multicast_if: "127.0.0.1", secret: @secret]
    state = %Cluster.Strategy.State{topology: :refused_later, config: config}
    start = {__MODULE__, :start_refused_later, [:counters.new(1, []), state]}
    other = %{state | topology: :undefined_later}
    undefined = {__MODULE__, :start_undefined_later, [:counters.new(1, []), other]}

    children = [
      %{id: :refused_later, start: start},
      %{id: :undefined_later, start: undefined}
    ]

    supervisor = %{
      id: :owner,
      start: {Supervisor, :start_link, [children, [strategy: :one_for_one]]}
    }

    start_supervised!(supervisor)

    :ok = Upgrade.stop_topologies()
    error = assert_raise RuntimeError, &Upgrade.start_topologies/0

    assert error.message =~
             "didn't restart after the upgrade:\n:refused_later: "

    assert error.message =~
             "topology :refused_later, option :port of NativeGossip.Strategy: expected"

    assert error.message =~
             "correct it and restart the node"

    # The exception's own words, without the arguments.
    assert error.message =~
             ~r":undefined_later: .*function NoLongerThere.start_link/1 is undefined"

    refute error.message =~ @secret
  end
end
