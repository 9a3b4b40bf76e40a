defmodule NativeGossip.Strategy.CrashTest do
  @moduledoc """
  What goes wrong around a strategy in a running system, and may not end it or give the secret
  away.
  """
  use ExUnit.Case

  import ExUnit.CaptureLog

  alias Cluster.Strategy.State
  alias NativeGossip.{Options, Strategy}
  alias NativeGossip.Dev.{Await, FreePort}
  alias NativeGossip.Test.Topology
  alias NativeGossip.Topology.{Loop, Seeds}

  @moduletag :capture_log

  @secret "hunter2 and 20 letters"

  # Stands in for connect and list_nodes of a topology.
  def hang(test, node) do
    send(test, {:connecting, node, self()})
    Process.sleep(:infinity)
  end

  def crash(_node), do: raise("a connect that crashes")

  def list, do: []

  defp config do
    [port: FreePort.udp(), multicast_if: "127.0.0.1", seeds: "localhost", secret: @secret] ++
      [authentication: :required, cluster: "blue", allow: "*", seal: false]
  end

  defp state(connect \\ {__MODULE__, :hang, [self()]}) do
    %State{
      topology: :lan,
      config: config(),
      connect: connect,
      list_nodes: {__MODULE__, :list, []}
    }
  end

  # Linked to the test, with no supervisor between them whose reports would show its own
  # arguments.
  defp start(state \\ state()) do
    Process.flag(:trap_exit, true)
    {:ok, strategy} = Strategy.start_link([state])
    on_exit(fn -> Await.until("it has ended", fn -> Process.alive?(strategy) end, &not/1) end)
    strategy
  end

  defp seeds(strategy), do: Topology.part(strategy, Seeds)

  defp crash_log(strategy, crash) do
    capture_log(fn ->
      crash.()
      assert_receive {:EXIT, ^strategy, _}
      # What is logged by other processes meanwhile has come.
      Logger.flush()
    end)
  end

  defp spoil(strategy) do
    :sys.replace_state(strategy, &put_in(&1.connections.entry, "spoiled"))
    send(strategy, {:gossip_peer, node()})
  end

  @tag :capture_log
  test "stray calls, casts, messages and exits don't end the strategy" do
    strategy = start()
    stranger = spawn(fn -> :ok end)

    for stray <- [
          :stray,
          {:nodedown, :a@hōst, 1},
          :counters,
          {:gossip_peer, "a@b"},
          {:nodedown, 1, []},
          nil
        ] do
      assert GenServer.call(strategy, stray) == {:error, :unknown_call}
      GenServer.cast(strategy, stray)
      send(strategy, stray)
    end

    for reason <- [:normal, :shutdown, :kill_me] do
      send(strategy, {:EXIT, stranger, reason})
      send(strategy, {:DOWN, make_ref(), :process, stranger, reason})
    end

    # As :sys and a supervisor's functions ask.
    assert GenServer.call(strategy, :which_children) == {:error, :unknown_call}

    assert NativeGossip.status(strategy).topology == :lan
  end

  test "a connection attempt that crashes is logged, and ends nothing else" do
    strategy = start(state({__MODULE__, :crash, []}))

    log =
      capture_log(fn ->
        send(strategy, {:gossip_peer, :a@b})
        attempts = fn -> map_size(:sys.get_state(strategy).connections.connector.attempts) end
        Await.until("it has ended", attempts, &(&1 == 0))
      end)

    assert log =~ "a connect that crashes"
    assert Process.alive?(strategy)
    refute log =~ @secret
  end

  test "a strategy that crashes writes one report, and its connection attempts end without one" do
    strategy = start()
    send(strategy, {:gossip_peer, :a@b})
    assert_receive {:connecting, :a@b, attempt}
    monitor = Process.monitor(attempt)

    log = crash_log(strategy, fn -> spoil(strategy) end)
    assert_receive {:DOWN, ^monitor, _, _, _}
    assert [_] = Regex.scan(~r/\[error\]/, log)
    assert log =~ "GenServer #{inspect(strategy)} terminating"
    refute log =~ @secret
  end

  test "if the loop ends, the strategy does, with no report of its own" do
    strategy = start()
    loop = Topology.part(strategy, Loop)
    refute crash_log(strategy, fn -> Process.exit(loop, :kill) end) =~ ~r/\[error\]|terminating/
  end

  @tag :capture_log
  test "neither the state nor the status of a process shows the secret" do
    strategy = start()
    loop = Topology.part(strategy, Loop)

    for pid <- [strategy, :sys.get_state(strategy).supervisor, seeds(strategy), loop] do
      refute shown(:sys.get_state(pid)) =~ @secret
      refute shown(:sys.get_status(pid)) =~ @secret
    end

    for pid <- [strategy, seeds(strategy), loop], do: refute(shown(Process.info(pid)) =~ @secret)
  end

  test "an error of the NIF doesn't show the options" do
    options = Options.validate!(config(), :lan)
    cluster = %{state() | config: []}

    stack =
      try do
        Strategy.init({cluster, %{options | port: -1}, []})
      rescue
        error in ErlangError -> [error | __STACKTRACE__]
      end

    assert [%ErlangError{}, {Loop, :open, 3, _} | _] = stack
    refute shown(stack) =~ @secret
  end

  # As Erlang prints it, which knows nothing of Inspect.
  defp shown(term), do: to_string(:io_lib.format("~p ~0p", [term, term]))
end
