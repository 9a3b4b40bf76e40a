defmodule NativeGossip.Cluster.Resolve.ErlangFallbackTest do
  @moduledoc "With `resolve`, the first dial succeeds wherever Erlang's own would."
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Lan, Mesh}
  alias NativeGossip.Dev.Network.{Filter, Interface}
  alias NativeGossip.Test.{Load, Topology}

  defp beam(host, name, port) do
    ports = ~w(-kernel inet_dist_listen_min #{port} inet_dist_listen_max #{port})
    Lan.beam(host, name: name, args: ports ++ Lan.resolve_flag(), connect_all: false)
  end

  defp pair(%{network: network}) do
    there = Lan.host(network, 2)
    one = network |> Lan.host(1) |> beam("one", 9100) |> Lan.child()
    other = there |> beam("other", 9100) |> Lan.child()
    Mesh.await([one, other])
    %{there: there, one: one, other: other}
  end

  for fate <- [:closed, :filtered] do
    test "a peer that is back without a topology is reached, although its old port is #{fate}",
         context do
      %{there: there, one: one, other: other} = pair(context)
      Await.until("it is heard", fn -> Lan.status(one).peers.connected end, &(&1 == 1))
      Beam.crash(other)
      Await.until("it is gone", fn -> Lan.status(one).peers.connected end, &(&1 == 0))

      if unquote(fate == :filtered), do: Filter.drop_tcp(there, 9100)
      beam(there, "other", 9101)
      assert Beam.call(one, Node, :connect, [other.name])
    end
  end

  # On a busy machine, epmd may miss its head start. So this test may ask again.
  test "such a peer is reached although its old port is taken, also by an overloaded node",
       context do
    %{there: there, one: one, other: other} = pair(context)

    # Only a goodbye surely marks it as gone: the last heartbeat of a killed node may be read
    # after its loss.
    Await.until("it is heard", fn -> Lan.status(one).peers.connected end, &(&1 == 1))

    # A strategy that stops only waits 80 ms for its goodbye to be sent.
    :ok = Beam.call(other, NativeGossip, :drain, [:lan])
    Await.until("it leaves", fn -> Lan.status(one).peers.leaving end, &(&1 == 1))
    Load.await_stop(other)
    Mesh.await_none([one])
    beam(there, "stranger", 9100)
    beam(there, "other", 9101)

    Beam.call(one, :erlang, :system_flag, [:schedulers_online, 1])
    find = {NativeGossip.Epmd, :address_please, [~c"other", ~c"10.77.0.2", :inet]}
    {:ok, _address, _port, 6} = Beam.call(one, :erlang, :apply, Tuple.to_list(find))
    starved = fn -> elem(Load.call_starved(one, find, 300), 1) end
    Await.until("it is found", starved, &(&1 == {:ok, {10, 77, 0, 2}, 9101, 6}))

    connect = fn -> Beam.call(one, Node, :connect, [other.name]) end
    assert Await.until("it is reached", connect, & &1)
  end

  test "no dial waits for the loop", context do
    %{there: there, one: one, other: other} = pair(context)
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

  test "a node that global doesn't expect only gets Erlang's steps, and no peer is asked", %{
    network: network
  } do
    host = Lan.host(network, 3)

    [caller, peer] =
      for name <- ~w(caller peer), do: Lan.beam(host, name: name, args: Lan.resolve_flag())

    Enum.each([caller, peer], &Lan.child(&1, port: 4000))
    Mesh.await([caller, peer])

    tell = {NativeGossip.Topology.Hearsay, :tell, 1}
    {:module, _} = Beam.call(peer, Code, :ensure_loaded, [elem(tell, 0)])
    1 = Beam.call(peer, :erlang, :trace_pattern, [tell, true, [:call_count]])
    refute Beam.call(caller, Node, :connect, [:"unknown@10.77.0.3"])
    assert Beam.call(peer, :erlang, :trace_info, [tell, :call_count]) == {:call_count, 0}

    address_of = &Beam.call(caller, NativeGossip.Epmd, :address_please, [~c"unknown", &1, :inet])
    assert address_of.(~c"10.77.0.3") == {:error, :noport}
    assert address_of.(~c"room9") == {:error, :nxdomain}
  end

  for {how, function} <- [{"left", :stop}, {"was killed", :crash}] do
    test "a peer that #{how} is checked once, and again when it is heard", context do
      %{there: there, one: one, other: other} = pair(context)

      address = fn ->
        Beam.call(one, NativeGossip.Epmd, :address_please, [~c"other", ~c"10.77.0.2", :inet])
      end

      Await.until("it is heard", fn -> Lan.status(one).peers.connected end, &(&1 == 1))

      if unquote(function == :crash), do: Beam.crash(other), else: Load.await_stop(other)
      Await.until("it is gone", fn -> Lan.status(one).peers.connected end, &(&1 == 0))

      # Once its place is forgotten, only epmd is asked.
      Await.until("it is forgotten", address, &(&1 == {:error, :noport}), within: 10_000)

      Filter.drop_tcp(there, 4369)
      there |> beam("other", 9101) |> Lan.child()
      Await.until("it is found", address, &(&1 == {:ok, {10, 77, 0, 2}, 9101, 6}))
    end
  end

  test "a node that isn't heard is dialled where the inetrc leads its address", context do
    one = context.network |> Lan.host(1) |> beam("one", 9100) |> Lan.child()
    behind_nat = beam(%{Lan.host(context.network, 2) | address: "192.0.2.2"}, "other", 9100)
    :ok = Beam.call(one, NativeGossip.Otp, :add_host, [~c"192.0.2.2", {10, 77, 0, 2}])
    assert Beam.call(one, Node, :connect, [behind_nat.name])
  end

  test "two nodes meet that have one port on two addresses of a host", %{network: network} do
    host = Lan.host(network, 3)
    Interface.add_address(host, 0, "10.77.0.4")

    beams =
      for last <- [3, 4] do
        flags = ~w(-erl_epmd_port 9100 -kernel inet_dist_use_interface {10,77,0,#{last}})
        host = %{host | address: "10.77.0.#{last}"}

        host
        |> Lan.beam(name: "app#{last}", args: flags ++ Lan.resolve_flag())
        |> Lan.child(port: 4000)
      end

    Mesh.await(beams)
  end

  test "the port of a peer that was killed while unconnected is trusted until it falls silent",
       %{network: network} do
    [here, there] = for n <- 3..4, do: Lan.host(network, n)
    options = [port: 4000, connect: {:erlang, :is_atom, []}]
    caller = here |> beam("caller", 9100) |> Lan.child(options)
    peer = there |> beam("peer", 9100) |> Lan.child(options)

    Filter.drop_tcp(there, 4369)
    address_of = [~c"peer", ~c"10.77.0.4", :inet]
    address = fn -> Beam.call(caller, NativeGossip.Epmd, :address_please, address_of) end
    Await.until("its port is known", address, &(&1 == {:ok, {10, 77, 0, 4}, 9100, 6}))
    Filter.clear(there)

    Beam.stop(peer)
    beam(there, "peer", 9101)
    connect = fn -> Beam.call(caller, Node, :connect, [peer.name]) end
    assert Await.until("Erlang reaches it", connect, & &1)
  end
end
