defmodule NativeGossip.Cluster.Repair.ResumeTest do
  @moduledoc "A host resumes after its peer has given up their connection. Ticks never time out."
  use NativeGossip.Test.LanCase, skip: NativeGossip.Test.Requirement.faketime()

  alias NativeGossip.Dev.{Await, Beam, Lan, Mesh, Namespace}
  alias NativeGossip.Dev.Network.Filter
  alias NativeGossip.Test.Clock

  @ticks ~w(-kernel net_ticktime 3600)

  @tag :tmp_dir
  test "a laptop that wakes notices its dead connection, although no peer dials it", context do
    clock = Clock.new(context.tmp_dir, "+0")
    [here, there] = Enum.map(1..2, &Lan.host(context.network, &1))
    laptop = Lan.beam(here, args: @ticks, env: Clock.env(clock))
    peer = Lan.beam(there, args: @ticks)

    # The guard of `global` would send messages of its own.
    for beam <- [laptop, peer], do: Lan.join(beam, secret: "a secret", repair: [:sockets])
    Mesh.await([laptop, peer])
    assert Beam.call_all([laptop, peer], :global, :sync, []) == [:ok, :ok]
    Await.until("it is heard", fn -> Lan.status(laptop).peers.connected end, &(&1 == 1))

    # A late acknowledgement would reveal the dead connection too.
    for host <- [here, there],
        do: Await.until("all is acknowledged", fn -> unacknowledged(host) end, &(&1 == ["0"]))

    # Without lingering, the peer's host forgets the socket after one reset, which is lost.
    [{_laptop, socket}] = Beam.call(peer, :erlang, :system_info, [:dist_ctrl])
    :ok = Beam.call(peer, :inet, :setopts, [socket, [linger: {true, 0}]])
    Filter.hide_closing(there)
    Beam.crash(peer)
    Await.until("the socket is gone", fn -> unacknowledged(there) end, &(&1 == []))
    Filter.clear(there)
    Lan.await_heartbeats(laptop, 3)
    assert Mesh.seen([laptop]) == %{laptop.name => [peer.name]}

    Clock.set(clock, "+600")
    Mesh.await_none([laptop])
  end

  # The bytes that wait for an acknowledgement, for each open connection to another host.
  defp unacknowledged(host) do
    sockets = Namespace.read(host.enter, ~w(ss -Htn state established dst 10.77.0.0/24))
    for line <- String.split(sockets, "\n", trim: true), do: Enum.at(String.split(line), 1)
  end
end
