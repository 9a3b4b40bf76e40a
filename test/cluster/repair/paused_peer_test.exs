for {situation, stops?} <- [Running: false, Stopping: true] do
  defmodule Module.concat(NativeGossip.Cluster.Repair.PausedPeerTest, situation) do
    @moduledoc "A node sends a frozen peer more than the OS takes, and disconnects."
    use NativeGossip.Test.LanCase

    alias NativeGossip.Dev.{Await, Beam, Lan, Mesh, Namespace, OsProcess}
    alias NativeGossip.Test.{Global, Load}

    @stops? stops?

    test "the peer gets all messages after a pause that a dead host wouldn't get", context do
      # This flag must not shorten the wait of a VM that runs on.
      flag = if @stops?, do: [], else: ~w(-shutdown_time 2000)
      {here, one, peer} = start(context.network, ~w(-kernel net_ticktime 3600) ++ flag)
      inbox = Beam.call(peer, :erlang, :spawn, [Process, :sleep, [:infinity]])
      sent = fill_and_disconnect(one, peer, inbox)

      if @stops? do
        Process.unlink(one.peer)
        OsProcess.terminate(one.os_pid)
      end

      await_silence(here, 16_000)
      OsProcess.signal(peer.os_pid, "CONT")
      arrived = fn -> Beam.call(peer, Process, :info, [inbox, :message_queue_len]) end
      Await.until("all have arrived", arrived, &(&1 == {:message_queue_len, sent}))
    end

    test "the data is dropped after the tick time", context do
      {here, one, peer} = start(context.network, ~w(-kernel net_ticktime 3600))
      fill_and_disconnect(one, peer, {:nobody, peer.name})
      Beam.call(one, Application, :put_env, [:kernel, :net_ticktime, 12])

      if @stops?,
        do: Load.await_stop(one),
        else: Await.until("it is dropped", fn -> sockets(here) end, &(&1 == ""))
    end

    defp start(network, args) do
      [here, _there] = hosts = Enum.map(1..2, &Lan.host(network, &1))

      # Without the repair of `global`, the peer sends nothing that would reset the connection.
      [one, peer] = beams = for host <- hosts, do: Lan.room(host, args: args)
      Enum.each(beams, &Lan.child(&1, repair: [:sockets]))
      Mesh.await(beams)
      Global.await_sync(beams)
      {here, one, peer}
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
