defmodule NativeGossip.Strategy.MocksTest do
  @moduledoc """
  A topology runs during the application's tests, which may mock Elixir's modules. It must not
  call such a mock: that would crash the caller, and fail a test that validates its mock.
  """
  use ExUnit.Case, async: true

  alias NativeGossip.Dev.{Await, Beam, FreePort, Inside, OsProcess}
  alias NativeGossip.Diagnosis.MnesiaWatch
  alias NativeGossip.Native
  alias NativeGossip.Repair.{Sockets, Watchdog}
  alias NativeGossip.Test.{ReferencePeer, Topology}
  alias NativeGossip.Topology.{Directory, Entry, Loop, Reporter}

  @mocked [Application, GenServer, Node, Process, System]
  @loopback {127, 0, 0, 1}

  describe "in a VM with all five mocks," do
    setup do
      beam = Beam.start_link()
      on_exit(fn -> OsProcess.kill(beam.os_pid) end)

      # Logger itself calls some of the mocked modules when it writes a line.
      :ok = Beam.call(beam, :logger, :set_primary_config, [:level, :none])
      %{beam: beam, port: FreePort.udp()}
    end

    test "a topology on a node without a name calls no mock", %{beam: beam, port: port} do
      # With both tasks loaded, as in `mix test --slowest`, each sign of a test run is checked.
      :ok = Beam.call(beam, :code, :ensure_modules_loaded, [[Mix.Tasks.New, Mix.Tasks.Test]])
      :ok = Beam.call(beam, ExUnit, :configure, [[autorun: false]])
      entry = start(beam, port, allow: ["dev@*"], down_after: 5_000)

      [loop, mnesia_watch, sockets, watchdog, reporter] =
        for module <- [Loop, MnesiaWatch, Sockets, Watchdog, Reporter],
            do: Beam.call(beam, Topology, :part, [entry.strategy, module])

      with_mocks(beam, fn ->
        # Other nodes may run on the developer's machine.
        hear(beam, entry, :"dev@127.0.0.1", :accepted)
        hear(beam, entry, :"other@127.0.0.1", :filtered)

        # What timers would start, mostly in the fifth and the fifteenth second.
        :ok = Beam.call(beam, Topology, :end_grace_period, [loop])
        send_in(beam, loop, :check_alone)
        send_in(beam, mnesia_watch, :look)
        send_in(beam, sockets, :timeout)
        send_in(beam, watchdog, :tick)

        # What the loop reports after a test has stopped the distribution.
        stopped = {:node_stopped, %{node: :nonode@nohost}}
        :ok = Beam.call(beam, Reporter, :report, [entry, stopped])

        # A process only answers once it has done that work. The reporter gets its work from the
        # others, so it comes last.
        assert {:ok, _peers} = Beam.call(beam, Loop, :ask, [entry, &Native.peers/1])

        for pid <- [entry.strategy, mnesia_watch, sockets, watchdog, reporter],
            do: Beam.call(beam, :sys, :get_state, [pid, :infinity])
      end)
    end

    test "the loop of a named node calls no mock", %{beam: beam, port: port} do
      :ok = Beam.call(beam, Inside, :become, [:"mocked@127.0.0.1"])
      entry = start(beam, port, [])
      loop = Beam.call(beam, Entry, :process, [entry, :loop])

      with_mocks(beam, fn ->
        send_in(beam, loop, :check_alone)
        assert Beam.call(beam, Loop, :ask, [entry, &Native.peers/1]) == {:ok, []}
      end)
    end
  end

  # The loop only casts to its helpers after a change of the network, which no test above makes.
  test "the loop has no branch that calls a mock" do
    {Loop, code, _file} = :code.get_object_code(Loop)
    {:ok, {Loop, imports: imports}} = :beam_lib.chunks(code, [:imports])
    calls = Enum.filter(imports, fn {module, _function, _arity} -> module in @mocked end)

    # `use GenServer` adds a call of `Process.info/2`, to name the process in an error.
    assert calls -- [{GenServer, :start_link, 2}, {Process, :info, 2}] == []
  end

  defp start(beam, port, options) do
    :ok = Beam.call(beam, Inside, :start_cluster, [[lan: Topology.spec(port, options)]])
    Beam.call(beam, Directory, :find!, [:lan])
  end

  defp with_mocks(beam, steps) do
    for module <- @mocked do
      {:module, ^module} = Beam.call(beam, :code, :load_binary, [module, ~c"mock", mock(module)])
    end

    steps.()
  after
    # If a call has crashed a process, this names the cause of the steps' failure.
    assert Beam.call(beam, :persistent_term, :get, [:first_call, nil]) == nil
  end

  # A mock without `:passthrough` lacks all functions that the test doesn't define. Like meck,
  # this one also records a call whose error is caught.
  defp mock(module) do
    source = ~c"""
    '$handle_undefined_function'(Name, _Arguments) ->
        Call = {'#{module}', Name, process_info(self(), current_stacktrace)},
        persistent_term:put(first_call, persistent_term:get(first_call, Call)),
        error(undef).
    """

    {:ok, tokens, _end} = :erl_scan.string(source)
    {:ok, function} = :erl_parse.parse_form(tokens)
    forms = [{:attribute, 1, :module, module}, function]
    {:ok, ^module, code} = :compile.forms(forms, [:export_all])
    code
  end

  defp hear(beam, %{options: options} = entry, name, counter) do
    {:ok, socket} = :gen_udp.open(0, ip: @loopback, multicast_if: @loopback)
    heartbeat = ReferencePeer.encode(name)

    # The topology may not have joined its group yet, so each try sends the heartbeat again.
    counted = fn ->
      :ok = :gen_udp.send(socket, options.multicast_addr, options.port, heartbeat)
      assert {:ok, counters} = Beam.call(beam, Loop, :ask, [entry, &Native.counters/1])
      counters[counter]
    end

    Await.until("the heartbeat of #{name} is counted", counted, &(&1 > 0))
  end

  defp send_in(beam, pid, message), do: Beam.call(beam, :erlang, :send, [pid, message])
end
