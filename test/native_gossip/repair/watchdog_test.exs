defmodule NativeGossip.Repair.WatchdogTest do
  @moduledoc "`down_after` with a hidden peer, which Erlang ticks even if its connection is full."
  use ExUnit.Case, async: true

  alias NativeGossip.Dev.{Await, Beam, Epmd, FreePort, Inside, Lan, OsProcess, Patience, Tls}
  alias NativeGossip.Test.{Global, Load}

  @moduletag :slow
  @moduletag :tmp_dir

  # A tick every 100 ms, and no timeout within a test.
  @ticks ~w(-kernel net_ticktime 100 net_tickintensity 1000)

  @down_after 4_000

  defp pair(context, carrier, ticks) do
    args = if(carrier == :tls, do: Tls.arguments(context.tmp_dir), else: []) ++ ticks
    epmd = Epmd.start_link()

    [one, hidden] = [
      Global.start(epmd, "one", args),
      Global.start(epmd, "two", ["-hidden" | args])
    ]

    config = [port: FreePort.udp(), multicast_if: "127.0.0.1"]
    Lan.join(one, [down_after: Patience.ms(@down_after)] ++ config)
    Lan.join(hidden, config)
    Await.until("it is a peer", fn -> Lan.status(one).peers.connected end, &(&1 == 1))
    [one, hidden]
  end

  defp log(beam), do: Enum.join(Lan.lines(beam), "\n")

  for carrier <- [:tcp, :tls] do
    test "over #{carrier}, a frozen one is cut although its connection is full", context do
      [one, hidden] = pair(context, unquote(carrier), @ticks)
      on_exit(fn -> OsProcess.kill(hidden.os_pid) end)
      OsProcess.freeze(hidden.os_pid)
      Load.flood(one, hidden)
      Load.await_stuck(one)

      Await.until("it is cut", fn -> log(one) end, &(&1 =~ "no sign of life"))
      assert Beam.call(one, Node, :list, [:hidden]) == []
    end

    test "over #{carrier}, an idle one stays without heartbeats", context do
      [one, hidden] = pair(context, unquote(carrier), ~w(-kernel net_ticktime 3600))
      :ok = Beam.call(hidden, Inside, :stop_cluster, [])

      heard_ms = fn -> hd(Beam.call(one, NativeGossip, :peers, [:lan])).heard_ms end
      Await.until("it wasn't heard for long", heard_ms, &(&1 > 2 * Patience.ms(@down_after)))
      assert Beam.call(one, Node, :list, [:hidden]) == [hidden.name]
    end
  end
end
