defmodule NativeGossip.Topology.LoopTest do
  @moduledoc "Questions to topologies that run, stop meanwhile, or don't answer."
  use NativeGossip.Test.StrategyCase

  @moduletag :slow

  alias NativeGossip.Dev.{Await, Inside}
  alias NativeGossip.Test.Topology
  alias NativeGossip.Topology.{Directory, Entry}

  @doc false
  def ask_in_handler(_event, _measurements, %{topology: topology}, test),
    do: send(test, {:asked, NativeGossip.peers(topology)})

  describe "a question" do
    test "to all topologies is answered, sorted by name", %{port: port} do
      assert NativeGossip.status() == []
      other = NativeGossip.Dev.FreePort.udp()
      topologies = [wan: Topology.spec(other), lan: Topology.spec(port)]
      start_supervised!({Cluster.Supervisor, [topologies, [name: Inside]]})
      assert [%{topology: :lan}, %{topology: :wan}] = NativeGossip.status()
    end

    # A topology whose loop isn't served.
    defp unserved do
      test = self()

      strategy = fn ->
        options = NativeGossip.Options.validate!([], :unserved)
        native = NativeGossip.Native.open(options, nil)
        loop = spawn_link(fn -> Process.sleep(:infinity) end)

        %Cluster.Strategy.State{topology: :unserved}
        |> Directory.register(native, options, [])
        |> Entry.put_process(:loop, loop)

        send(test, {:loop, loop})
        Process.sleep(:infinity)
      end

      # A process that is only linked may still be listed when the next test starts.
      start_supervised!({Task, strategy})
      assert_receive {:loop, loop}
      loop
    end

    test "to one that stops meanwhile raises, and leaves no message" do
      loop = unserved()

      asking =
        Task.async(fn ->
          error = catch_error(NativeGossip.status(:unserved))
          {error, Process.info(self(), :messages)}
        end)

      questions = fn -> Process.info(loop, :message_queue_len) end
      Await.until("it is asked", questions, &(&1 == {:message_queue_len, 1}))
      Process.exit(loop, :shutdown)
      assert {%ArgumentError{message: message}, {:messages, []}} = Task.await(asking)
      assert message =~ "topology :unserved has stopped"
    end

    test "that isn't answered raises after 5 s, and leaves no message" do
      loop = unserved()
      error = catch_error(NativeGossip.status(:unserved))

      assert Exception.message(error) =~
               "didn't answer within 5.0 s"

      {:messages, [{:"$gen_call", from, _question}]} = Process.info(loop, :messages)
      GenServer.reply(from, %{})
      refute_received _
    end

    test "of the poller that isn't answered counts as a finding" do
      unserved()
      assert %{findings: 1, connected_peers: 0} = Inside.gauges()
    end

    test "in a telemetry handler is answered", %{port: port} do
      test = self()
      event = NativeGossip.Events.telemetry(:group_joined)

      :ok = :telemetry.attach(test, event, &__MODULE__.ask_in_handler/4, test)

      on_exit(fn -> :telemetry.detach(test) end)
      start(port)
      assert_receive {:asked, []}
    end

    test "is answered beside many others, and heartbeats go on", %{port: port} do
      strategy = start(port, heartbeat_interval: 50)
      %{sent: sent} = NativeGossip.counters(strategy)

      answers =
        1..2_000
        |> Task.async_stream(fn _ -> NativeGossip.status(strategy).topology end,
          max_concurrency: 100
        )
        |> Enum.uniq()

      assert answers == [ok: :lan]
      Await.until("it sends", fn -> NativeGossip.counters(strategy).sent end, &(&1 > sent))
    end
  end
end
