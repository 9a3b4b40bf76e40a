defmodule NativeGossip.Cluster.Application.SigtermTest do
  @moduledoc """
  A node that gets SIGTERM stops, and works until it has. Erlang's ticks never time out here,
  unless a test shortens them.
  """
  use ExUnit.CaseTemplate

  alias NativeGossip.Dev.{Await, Beam, Inside, Lan, Mesh, OsProcess, Tls}
  alias NativeGossip.Test.LastWords

  using do
    quote do
      import NativeGossip.Cluster.Application.SigtermTest

      alias NativeGossip.Dev.{Await, Beam, Inside, Lan, Mesh, Namespace, Network, OsProcess}
      alias NativeGossip.Test.{Global, LastWords, Load}

      @moduletag :tmp_dir
    end
  end

  def child(options \\ []),
    do: {NativeGossip, [cluster: "app", secret: "the secret of this test"] ++ options}

  # Starts a node on each host, with these children on the first one, and waits for their mesh.
  def start(hosts, carrier, folder, children \\ [child()]) do
    tls = if carrier == :tls, do: Tls.arguments(folder), else: []
    args = ~w(-kernel net_ticktime 3600) ++ tls
    [first | others] = beams = Enum.map(hosts, &Lan.room(&1, args: args))
    Beam.prepare_topology(first)
    :ok = Beam.call(first, Inside, :start_application, [children])
    Enum.each(others, &Lan.child/1)
    Mesh.await(beams)
    beams
  end

  # Only a node that stops reads the setting again, so no connection ends before that.
  def shorten_tick(beam), do: Beam.call(beam, Application, :put_env, [:kernel, :net_ticktime, 9])

  # Holds a node with this child at the end of its stop, so that a test can look at its sockets.
  def hold_stopping(hosts, child, args) do
    [one, peer] = beams = for host <- hosts, do: Lan.room(host, args: args)
    Beam.prepare_topology(one)

    # The first of these stops last.
    holder = LastWords.child_spec({Process, :sleep, [:infinity]})
    {:ok, last} = Beam.call(one, Supervisor, :start_child, [:kernel_safe_sup, holder])
    {:ok, _pid} = Beam.call(one, Supervisor, :start_child, [:kernel_safe_sup, child])
    Lan.child(peer)
    Mesh.await(beams)

    OsProcess.terminate(one.os_pid)
    on_exit(fn -> OsProcess.kill(one.os_pid) end)
    doing = fn -> Beam.call(one, Process, :info, [last, :current_function]) end
    Await.until("ours has stopped", doing, &(&1 == {:current_function, {Process, :sleep, 1}}))
    beams
  end

  def await_timeout(beam, peer, ms),
    do: Await.until("the timeout is #{ms} ms", fn -> timeout_ms(beam, peer) end, &(&1 == ms))

  # The TCP_USER_TIMEOUT of a node's connection to a peer.
  def timeout_ms(beam, peer) do
    sockets = Beam.call(beam, NativeGossip.Topology.Distribution, :sockets, [[peer.name]])

    {:ok, [{:raw, _, _, value}]} =
      Beam.call(beam, :inet, :getopts, [sockets[peer.name], [{:raw, 6, 18, 4}]])

    with <<ms::32-native>> <- value, do: ms
  end
end

for carrier <- [:tcp, :tls] do
  defmodule Module.concat(
              NativeGossip.Cluster.Application.SigtermTest,
              String.upcase("#{carrier}")
            ) do
    use NativeGossip.Test.LanCase
    use NativeGossip.Cluster.Application.SigtermTest, async: true

    @carrier carrier

    test "a node stops although a frozen peer and a dead host take no data", context do
      hosts = Enum.map(1..3, &Lan.host(context.network, &1))
      [one, frozen, dead] = start(hosts, @carrier, context.tmp_dir)
      OsProcess.freeze(frozen.os_pid)
      on_exit(fn -> OsProcess.kill(frozen.os_pid) end)
      Network.split(context.network, [List.last(hosts)])

      for peer <- [frozen, dead], do: Load.flood(one, peer)
      Load.await_stuck(one, 2)
      shorten_tick(one)
      Load.await_stop(one)
    end
  end
end

defmodule NativeGossip.Cluster.Application.SigtermTest.Healthy do
  use NativeGossip.Test.LanCase
  use NativeGossip.Cluster.Application.SigtermTest, async: true

  test "a peer on a slow link gets the last message, which takes longer than any timeout",
       context do
    [here, _there] = hosts = Enum.map(1..2, &Lan.host(context.network, &1))
    [one, peer] = start(hosts, :tcp, context.tmp_dir)

    # This child of kernel stops after ours, so the socket has its timeout during the whole call.
    call = [peer.name, :erlang, :send, [:inbox, :binary.copy("x", 1_500_000)]]
    last_words = LastWords.child_spec({:erpc, :call, call})
    {:ok, _pid} = Beam.call(one, Supervisor, :start_child, [:kernel_safe_sup, last_words])

    inbox = Beam.call(peer, :erlang, :spawn, [Process, :sleep, [:infinity]])
    true = Beam.call(peer, Process, :register, [inbox, :inbox])
    Namespace.run(here.enter, ~w(tc qdisc add dev eth0 root tbf rate 1mbit burst 10k latency 1s))

    Load.await_stop(one)
    arrived = fn -> Beam.call(peer, Process, :info, [inbox, :message_queue_len]) end
    Await.until("it has arrived", arrived, &(&1 == {:message_queue_len, 1}))
  end

  test "under :kernel_safe_sup, a paused peer gets the tick time, and a dead host 8 s", context do
    [_here, there] = hosts = Enum.map(1..2, &Lan.host(context.network, &1))
    [one, peer] = hold_stopping(hosts, child(), ~w(-kernel net_ticktime 3600))
    assert timeout_ms(one, peer) == 0

    OsProcess.freeze(peer.os_pid)
    on_exit(fn -> OsProcess.kill(peer.os_pid) end)
    Load.flood(one, peer)
    await_timeout(one, peer, 3_600_000)

    OsProcess.signal(peer.os_pid, "CONT")
    await_timeout(one, peer, 0)

    Network.split(context.network, [there])
    Load.flood(one, peer)
    await_timeout(one, peer, 8_000)
  end

  for {setting, options, args} <- [
        {"down_after", [down_after: 40_000], []},
        {"-shutdown_time", [], ~w(-shutdown_time 40000)}
      ] do
    test "#{setting} shortens the wait for a paused peer", context do
      hosts = Enum.map(1..2, &Lan.host(context.network, &1))
      [one, peer] = hold_stopping(hosts, child(unquote(options)), unquote(args))
      OsProcess.freeze(peer.os_pid)
      on_exit(fn -> OsProcess.kill(peer.os_pid) end)
      Load.flood(one, peer)
      assert await_timeout(one, peer, 40_000)
    end
  end

  defp timeout_once_paused(one, peer) do
    OsProcess.freeze(peer.os_pid)
    on_exit(fn -> OsProcess.kill(peer.os_pid) end)
    Load.flood(one, peer)
    Await.until("it has a timeout", fn -> timeout_ms(one, peer) end, &(&1 > 0))
  end

  test "a paused peer gets 8 s, even if down_after is shorter", context do
    hosts = Enum.map(1..2, &Lan.host(context.network, &1))
    [one, peer] = hold_stopping(hosts, child(down_after: 6_000), [])
    assert timeout_once_paused(one, peer) == 8_000
  end

  test "a paused peer gets 8 s, even if -shutdown_time is shorter", context do
    start = &(context.network |> Lan.host(&1) |> Lan.room(args: ~w(-shutdown_time 2000)))
    [one, peer] = beams = Enum.map(1..2, &Lan.child(start.(&1)))
    Mesh.await(beams)

    # A VM that really stopped would be killed before the test could look.
    sender = Beam.call(one, NativeGossip.Topology.Distribution, :senders, [])[peer.name]
    socket = Beam.call(one, NativeGossip.Otp, :socket, [sender])
    :ok = Beam.call(one, NativeGossip.Repair.ExitWatch, :cover_shutdown_time, [[socket]])

    assert timeout_once_paused(one, peer) == 8_000
  end

  test "stopping only a topology gives no timeout to a healthy connection", context do
    [one, peer] = start(Enum.map(1..2, &Lan.host(context.network, &1)), :tcp, context.tmp_dir)
    :ok = Beam.call(one, Inside, :stop_application, [])

    assert timeout_ms(one, peer) == 0
  end
end

defmodule NativeGossip.Cluster.Application.SigtermTest.Paused do
  use NativeGossip.Test.LanCase
  use NativeGossip.Cluster.Application.SigtermTest, async: true

  test "a peer that pauses gets the messages that the OS had taken", context do
    hosts = Enum.map(1..2, &Lan.host(context.network, &1))
    [one, peer] = beams = start(hosts, :tcp, context.tmp_dir)

    # If a question or an answer of a guard reached the closed socket, that would drop its data.
    guards = fn -> Beam.call_all(beams, :sys, :get_state, [NativeGossip.Topology.GlobalGuard]) end
    Await.until("the guards are done", guards, &Enum.all?(&1, fn guard -> guard.done != %{} end))

    inbox = Beam.call(peer, :erlang, :spawn, [Process, :sleep, [:infinity]])
    OsProcess.freeze(peer.os_pid)
    on_exit(fn -> OsProcess.kill(peer.os_pid) end)

    # This is more than the peer's host takes, but less than both hosts together.
    for _ <- 1..100, do: Beam.call(one, :erlang, :send, [inbox, :binary.copy("x", 4_000)])
    Load.await_stop(one)

    # Linux would enforce a timeout of 8 s by now.
    Process.sleep(15_000)
    OsProcess.signal(peer.os_pid, "CONT")
    arrived = fn -> Beam.call(peer, Process, :info, [inbox, :message_queue_len]) end
    Await.until("all have arrived", arrived, &(&1 == {:message_queue_len, 100}))
  end
end

defmodule NativeGossip.Cluster.Application.SigtermTest.Draining do
  use NativeGossip.Test.LanCase
  use NativeGossip.Cluster.Application.SigtermTest, async: true

  @draining {LastWords, {Process, :sleep, [:infinity]}}

  defp drain(beam) do
    OsProcess.terminate(beam.os_pid)
    on_exit(fn -> OsProcess.kill(beam.os_pid) end)
    status = fn -> Beam.call(beam, :init, :get_status, []) end
    Await.until("it is stopping", status, &match?({:stopping, _}, &1))
  end

  test "a new node starts beside one that still works after its child has stopped", context do
    hosts = Enum.map(1..2, &Lan.host(context.network, &1))
    [old, staying] = beams = start(hosts, :tcp, context.tmp_dir, [@draining, child()])
    Global.await_sync(beams)
    :yes = Global.register(old, :singleton)
    shorten_tick(old)
    drain(old)
    topologies = fn -> Beam.call(old, NativeGossip, :topologies, []) end
    Await.until("its child has stopped", topologies, &(&1 == []))

    new = context.network |> Lan.host(3) |> Lan.room() |> Lan.child()
    Mesh.await([old, staying, new])
    options = [nodes: 1, timeout: 50_000, on_timeout: :fail]
    assert Beam.call(new, NativeGossip.Await, :start_link, [options]) == :ignore
    assert Global.register(new, :singleton) == :no

    # A short outage must not cost it its names while it works.
    assert timeout_ms(old, staying) == 0

    # It can still stop, although no topology has seen the new connection.
    OsProcess.freeze(new.os_pid)
    on_exit(fn -> OsProcess.kill(new.os_pid) end)
    Load.flood(old, new)
    Load.await_stuck(old)
    Beam.call(old, Process, :exit, [Beam.call(old, Process, :whereis, [LastWords]), :kill])
    Load.await_stop(old)
  end

  test "an application that stops after ours has connections without a timeout", context do
    [one, peer] = start(Enum.map(1..2, &Lan.host(context.network, &1)), :tcp, context.tmp_dir)
    {:ok, last} = Beam.call(one, Supervisor, :start_child, [Logger.Supervisor, @draining])
    drain(one)

    doing = fn -> Beam.call(one, Process, :info, [last, :current_function]) end
    Await.until("it drains", doing, &(&1 == {:current_function, {Process, :sleep, 1}}))
    assert timeout_ms(one, peer) == 0
  end

  test "a node stops beside a frozen peer if -shutdown_time ends an application", context do
    args = ~w(-kernel net_ticktime 3600 -shutdown_time 8000)
    start = &(context.network |> Lan.host(&1) |> Lan.room(args: args) |> Lan.child())
    [one, frozen] = beams = Enum.map(1..2, start)
    Mesh.await(beams)
    {:ok, _last} = Beam.call(one, Supervisor, :start_child, [Logger.Supervisor, @draining])

    OsProcess.freeze(frozen.os_pid)
    on_exit(fn -> OsProcess.kill(frozen.os_pid) end)
    Load.flood(one, frozen)
    Load.await_stuck(one)
    Load.await_stop(one)
  end

  test "the status of a node that stops doesn't blame its version of OTP", context do
    [beam] = start([Lan.host(context.network, 1)], :tcp, context.tmp_dir, [child(), @draining])
    drain(beam)
    status = Await.until("it knows", fn -> Lan.status(beam) end, &(:global in &1.repairs_off))
    assert [:stopping | _of_sockets] = status.repair_limits
    assert "#{status}" =~ "global is off: this node is shutting down"
  end
end
