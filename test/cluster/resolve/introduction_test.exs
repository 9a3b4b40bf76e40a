defmodule NativeGossip.Cluster.Resolve.IntroductionTest do
  @moduledoc """
  When `global` introduces two nodes with TLS, the lesser name waits for the other's dial.
  """
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Inside, Lan, Tls}
  alias NativeGossip.Test.Global

  @moduletag :tmp_dir

  # The nodes hear each other, but their strategies connect nothing.
  defp start(network, number, args) do
    beam = network |> Lan.host(number) |> Lan.beam(args: args ++ Lan.resolve_flag())
    config = [secret: "the secret of this test", resolve: true, heartbeat_interval: 200]
    topology = [strategy: NativeGossip.Strategy, config: config, connect: {:erlang, :is_atom, []}]
    :ok = Beam.call(beam, Inside, :start_cluster, [[lan: topology]])
    beam
  end

  test "only the greater name makes a handshake", %{network: network, tmp_dir: folder} do
    tls = Tls.arguments(folder)
    [lesser, greater, third] = beams = for n <- 1..3, do: start(network, n, tls)
    heard = fn -> length(Beam.call(lesser, NativeGossip, :peers, [:lan])) end
    Await.until("it hears both", heard, &(&1 == 2))
    Lan.count_losses(third)

    Global.connect(lesser, third)
    Global.await_sync([lesser, third])
    handshake = {:dist_util, :handshake_we_started, 1}
    1 = Beam.call(lesser, :erlang, :trace_pattern, [handshake, true, [:call_count]])

    Global.connect(third, greater)
    Global.await_sync(beams)
    assert Lan.losses(third) == []
    assert Beam.call(lesser, :erlang, :trace_info, [handshake, :call_count]) == {:call_count, 0}

    # If no dial of the peer ends the wait, this node goes on with its own.
    assert {:ok, {10, 77, 0, 2}, _port, 6} =
             Beam.call(lesser, NativeGossip.Epmd, :address_please, [~c"n2", ~c"10.77.0.2", :inet])
  end

  for fate <- [:kill, :stop] do
    test "the wait ends with the peer, after a #{fate}", %{network: network, tmp_dir: folder} do
      # The wait would outlast this test's patience.
      args = Tls.arguments(folder) ++ ~w(-kernel net_setuptime 120)
      [lesser, greater, third] = for n <- 1..3, do: start(network, n, args)
      heard = fn -> length(Beam.call(lesser, NativeGossip, :peers, [:lan])) end
      Await.until("it hears both", heard, &(&1 == 2))
      Global.connect(greater, third)
      Global.await_sync([greater, third])

      # The peer doesn't get to its dial.
      :ok = Beam.call(greater, :sys, :suspend, [:net_kernel])
      Global.connect(lesser, third)
      dial = fn -> Beam.call(lesser, NativeGossip.Otp, :owner, [greater.name]) end
      Await.until("global dials it", dial, & &1)

      Process.unlink(greater.peer)
      apply(Beam, unquote(fate), [greater])
      assert Await.until("the dial has failed", dial, &is_nil/1, within: 30_000) == nil
    end
  end
end
