defmodule NativeGossip.Network.AsErlangTest do
  @moduledoc "With `resolve`, the first dial succeeds wherever Erlang's own would."
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Beam, Lan, Mesh}
  alias NativeGossip.Dev.Network.Filter
  alias NativeGossip.Test.Topology

  defp beam(host, name, port) do
    ports = ~w(-kernel inet_dist_listen_min #{port} inet_dist_listen_max #{port})
    Lan.beam(host, name: name, args: ports ++ Lan.resolve_flag(), connect_all: false)
  end

  setup %{network: network} do
    there = Lan.host(network, 2)
    one = network |> Lan.host(1) |> beam("one", 9100) |> Lan.child()
    other = there |> beam("other", 9100) |> Lan.child()
    Mesh.await([one, other])
    %{there: there, one: one, other: other}
  end

  for fate <- [:closed, :filtered, :taken] do
    test "a peer that is back without a topology is reached, although its old port is #{fate}",
         context do
      %{there: there, one: one, other: other} = context
      Beam.stop(other)
      Mesh.await_none([one])

      if unquote(fate == :filtered), do: Filter.drop_tcp(there, 9100)
      if unquote(fate == :taken), do: beam(there, "stranger", 9100)
      beam(there, "other", 9101)
      assert Beam.call(one, Node, :connect, [other.name])
    end
  end

  test "no dial waits for the loop", %{there: there, one: one, other: other} do
    plain = beam(there, "plain", 9101)
    [lan: strategy] = Beam.call(one, NativeGossip, :topologies, [])
    loop = Beam.call(one, Topology, :part, [strategy, NativeGossip.Topology.Loop])
    :ok = Beam.call(one, :sys, :suspend, [loop])

    # Only the heartbeats know the port of the peer.
    Beam.call(one, Node, :disconnect, [other.name])
    assert Beam.call(one, Node, :connect, [plain.name])
    Filter.drop_tcp(there, 4369)

    assert {:ok, {10, 77, 0, 2}, 9100, 6} =
             Beam.call(one, NativeGossip.Epmd, :address_please, [~c"other", ~c"10.77.0.2", :inet])
  end

  test "a node that no peer knows is left to Erlang", %{one: one} do
    address_of = &Beam.call(one, NativeGossip.Epmd, :address_please, [~c"unknown", &1, :inet])
    assert address_of.(~c"10.77.0.2") == {:ok, {10, 77, 0, 2}}
    assert {:error, _} = address_of.(~c"room9")
  end
end
