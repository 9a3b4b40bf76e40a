defmodule NativeGossip.Cluster.Application.SlowHandshakeTest do
  @moduledoc "The manual's setting for slow clusters."
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Lan, OsProcess}
  alias NativeGossip.Test.{Global, Manual}

  defp start(host, flags), do: host |> Lan.beam(args: flags ++ Lan.resolve_flag()) |> Lan.child()

  defp recipe do
    block = Manual.block("docs/configuration.md", "rel/vm.args.eex, for slow handshakes")
    [_comment, flags] = String.split(block, "\n", parts: 2)
    String.split(flags)
  end

  test "a node restarted with it joins the others, and outwaits a handshake that they give up",
       %{network: network} do
    [host | _] = hosts = for n <- 1..3, do: Lan.host(network, n)
    [old, default, slow] = beams = Enum.map(hosts, &start(&1, []))
    Global.await_sync(beams)
    Beam.stop(old)
    patient = start(host, recipe())
    Global.await_sync([patient, default, slow])

    # Only the dials below may reach it, so its successor is hidden and has no child.
    Beam.crash(slow)
    slow = Lan.beam(List.last(hosts), name: "slow", args: ["-hidden" | recipe()])
    OsProcess.freeze(slow.os_pid)

    dial = Task.async(Beam, :call, [patient, Node, :connect, [slow.name]])
    pending = fn -> Beam.call(patient, NativeGossip.Otp, :owner, [slow.name]) end
    Await.until("the first dial has begun", pending, & &1)
    refute Beam.call(default, Node, :connect, [slow.name])

    OsProcess.signal(slow.os_pid, "CONT")
    assert Task.await(dial, :infinity)
  end
end
