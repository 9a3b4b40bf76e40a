defmodule NativeGossip.Repair.WorkTest do
  @moduledoc "The repairs read shared state once for each look, however many peers there are."
  use ExUnit.Case, async: true

  import NativeGossip.Test.Global

  alias NativeGossip.Dev.{Await, Beam, Epmd, FreePort, Lan, Mesh}
  alias NativeGossip.Test.{Requirement, Topology}
  alias NativeGossip.Topology.{Distribution, GlobalGuard}

  @moduletag :slow
  @peers 5

  setup do
    epmd = Epmd.start_link()
    [ours | peers] = for n <- 0..@peers, do: start(epmd, "n#{n}")
    %{ours: ours, peers: peers}
  end

  defp join(beam, repair) do
    Lan.join(beam, port: FreePort.udp(), multicast_if: "127.0.0.1", repair: [repair])
  end

  defp count_calls(beam, function) do
    1 = Beam.call(beam, :erlang, :trace_pattern, [function, true, [:call_count]])
    fn -> elem(Beam.call(beam, :erlang, :trace_info, [function, :call_count]), 1) end
  end

  test "unfinished exchanges share one copy of global's state", %{ours: ours, peers: peers} do
    lock(ours)
    Enum.each(peers, &connect(ours, &1))
    copies = count_calls(ours, {:global, :info, 0})
    join(ours, :global)

    guard = fn -> Beam.call(ours, :sys, :get_state, [GlobalGuard]) end
    Await.until("all are unfinished", guard, &(map_size(&1.unfinished) == @peers))
    assert copies.() in 1..(15 - guard.().looks_left)
  end

  @tag :linux
  @tag skip: Requirement.linux()
  test "new connections share one walk over the sockets", %{ours: ours, peers: peers} do
    join(ours, :sockets)
    [lan: strategy] = Beam.call(ours, NativeGossip, :topologies, [])
    sockets = Beam.call(ours, Topology, :part, [strategy, NativeGossip.Repair.Sockets])
    :ok = Beam.call(ours, :sys, :suspend, [sockets])
    Enum.each(peers, &connect(ours, &1))
    Mesh.await([ours | peers])

    walks = count_calls(ours, {Distribution, :senders, 0})
    :ok = Beam.call(ours, :sys, :resume, [sockets])
    Await.until("it has looked", walks, &(&1 > 0))
    assert map_size(Beam.call(ours, :sys, :get_state, [sockets]).open) == @peers
    assert walks.() < @peers
  end
end
