for stops <- [:nothing, :topology, :vm] do
  defmodule Module.concat(NativeGossip.Cluster.Repair.PausedPeerTest, stops) do
    @moduledoc """
    A node sends a frozen peer more than the OS takes, and disconnects. Then it runs on, or its
    topology or its VM stops.
    """
    use NativeGossip.Test.LanCase

    alias NativeGossip.Dev.{Await, Beam, Inside, Lan, Namespace, OsProcess}
    alias NativeGossip.Otp
    alias NativeGossip.Repair.RetryCap
    alias NativeGossip.Test.{Global, Load}
    alias NativeGossip.Topology.Distribution

    @moduletag stops: stops

    test "the peer gets all messages after a pause that a dead host wouldn't get", context do
      # This flag must not shorten the wait of a VM that runs on.
      flag = if context.stops == :vm, do: [], else: ~w(-shutdown_time 2000)
      {here, one, peer} = start(context.network, flag)
      inbox = Beam.call(peer, :erlang, :spawn, [Process, :sleep, [:infinity]])
      sender = Beam.call(one, Distribution, :senders, [])[peer.name]
      socket = Beam.call(one, Otp, :socket, [sender])
      sent = fill_and_disconnect(one, peer, inbox)
      stop(context.stops, one)

      await_silence(here, 16_000)

      # The OS has the tick time as its limit too, in case the repair's process is killed.
      if context.stops == :nothing do
        option = [socket, RetryCap.user_timeout(), :integer]
        assert Beam.call(one, Otp, :raw_option, option) == {:ok, 3_600_000}
      end

      OsProcess.signal(peer.os_pid, "CONT")
      arrived = fn -> Beam.call(peer, Process, :info, [inbox, :message_queue_len]) end
      Await.until("all have arrived", arrived, &(&1 == {:message_queue_len, sent}))
    end

    test "the data is dropped after the tick time", context do
      {here, one, peer} = start(context.network, [])
      fill_and_disconnect(one, peer, {:nobody, peer.name})
      Beam.call(one, Application, :put_env, [:kernel, :net_ticktime, 12])
      stop(context.stops, one)
      Await.until("it is dropped", fn -> sockets(here) end, &(&1 == ""))
    end

    # The peer must get nothing else: a question of the repair of `global` could reset the
    # connection, and a new one would replace it.
    defp start(network, args) do
      [here, _there] = hosts = Enum.map(1..2, &Lan.host(network, &1))
      args = ~w(-kernel net_ticktime 3600) ++ args
      [one, peer] = beams = for host <- hosts, do: Lan.beam(host, args: args)
      Lan.child(one, repair: [:sockets], connect: {:erlang, :is_atom, []})
      Global.connect(one, peer)
      Global.await_sync(beams)
      {here, one, peer}
    end

    defp stop(:nothing, _beam), do: :ok
    defp stop(:topology, beam), do: :ok = Beam.call(beam, Inside, :stop_application, [])

    defp stop(:vm, beam) do
      Process.unlink(beam.peer)
      OsProcess.terminate(beam.os_pid)
    end

    # Returns the number of messages.
    defp fill_and_disconnect(one, peer, inbox) do
      OsProcess.freeze(peer.os_pid)
      on_exit(fn -> OsProcess.kill(peer.os_pid) end)
      sent = Beam.call(one, Load, :fill, [peer.name, inbox])
      assert Beam.call(one, Node, :disconnect, [peer.name])
      sent
    end

    # Only the connection that has ended has this much to send.
    defp sockets(host) do
      lines = Namespace.read(host.enter, ~w(ss -HtniO state established))
      lines |> String.split("\n") |> Enum.filter(&(&1 =~ ~r/^\d+ +\d{5,} /)) |> Enum.join()
    end

    defp await_silence(host, ms) do
      silent? = fn socket ->
        assert socket != "", "the socket was closed"
        [_, since] = Regex.run(~r/lastsnd:(\d+)/, socket) || ["", "0"]
        String.to_integer(since) >= ms
      end

      Await.until("the peer has taken nothing for long", fn -> sockets(host) end, silent?)
    end
  end
end
