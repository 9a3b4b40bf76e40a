defmodule NativeGossip.Cluster.Resolve.WithoutDnsTest do
  @moduledoc "Nodes whose host names no DNS knows."
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Lan, Mesh, Namespace}
  alias NativeGossip.Dev.Network.Filter

  @config [secret: "the secret of this test", authentication: :required, resolve: true]
  @flag Lan.resolve_flag()

  defp boot(host, args),
    do: Lan.beam(%{host | address: "room#{host.number}"}, name: "app", args: args)

  defp start(host, args \\ @flag, config \\ @config) do
    beam = boot(host, args)
    Lan.join(beam, config)
    beam
  end

  defp address(beam, host) do
    with {:ok, address, _port, 6} <-
           Beam.call(beam, NativeGossip.Epmd, :address_please, [~c"app", host, :inet]),
         do: {:ok, address}
  end

  defp await_fix(beam) do
    findings = fn -> Beam.call(beam, NativeGossip, :status, [:lan]).findings end
    [finding] = Await.until("it is named", findings, &match?([%{code: :name_unresolved}], &1))
    finding.fix
  end

  test "nodes connect, follow a new address, and change no other lookup", %{network: network} do
    [_, _, third] = hosts = Enum.map(1..3, &Lan.host(network, &1))
    [one | _] = beams = Enum.map(hosts, &start/1)
    Mesh.await(beams)
    assert {:error, _} = Beam.call(one, :inet, :getaddr, [~c"room2", :inet])
    assert {:error, _} = address(one, ~c"room9")
    assert Lan.doctor(one).findings == []

    Namespace.ip(third.enter, ["addr flush dev eth0", "addr add 10.77.0.33/24 dev eth0"])
    Await.until("it moved", fn -> address(one, ~c"room3") end, &(&1 == {:ok, {10, 77, 0, 33}}))
  end

  test "nodes connect over IPv6 with a fixed port", %{network: network} do
    config = [multicast_addr: "ff02::4747"] ++ @config
    hosts = Enum.map(1..2, &Lan.host(network, &1, family: :inet6))
    Mesh.await(Enum.map(hosts, &start(&1, ~w(-erl_epmd_port 6789) ++ @flag, config)))
  end

  test "nodes connect although the resolver never answers", %{network: network} do
    hang = """
    _starts_the_resolver = :inet.getaddr(~c"room9", :inet)
    :sys.suspend(:inet_gethost_native)
    """

    beams = for n <- 1..2, do: boot(Lan.host(network, n), @flag)
    for beam <- beams, do: Beam.call(beam, Code, :eval_string, [hang])
    for beam <- beams, do: Lan.join(beam, @config)
    Mesh.await(beams)
  end

  test "a heartbeat that is replayed from another address redirects nothing", context do
    [here, there, elsewhere] = Enum.map(1..3, &Lan.host(context.network, &1))
    [one, _other] = beams = [start(here), start(there)]
    Mesh.await(beams)
    Await.until("it is heard", fn -> address(one, ~c"room2") end, &(&1 == {:ok, {10, 77, 0, 2}}))

    # Only the copies arrive, so each of them is new.
    Filter.drop_udp_of(here, there, 45_892)

    relay = """
    spawn(fn ->
      {:ok, socket} = :gen_udp.open(45_892, add_membership: {{233, 252, 1, 32}, {10, 77, 0, 3}})

      for _ <- Stream.cycle([1]) do
        receive do
          {:udp, _, {10, 77, 0, 2}, _, packet} ->
            :gen_udp.send(socket, {10, 77, 0, 1}, 45_892, packet)
        end
      end
    end)
    """

    Beam.call(Lan.beam(elsewhere), Code, :eval_string, [relay])
    peers = fn -> Beam.call(one, NativeGossip, :peers, [:lan]) end
    Await.until("a copy is accepted", peers, &match?([%{address: {10, 77, 0, 3}}], &1))
    assert address(one, ~c"room2") == {:ok, {10, 77, 0, 2}}
  end

  test "the finding names the option, or the flag if another module is set",
       %{network: network} do
    without = start(Lan.host(network, 1), [], Keyword.delete(@config, :resolve))
    own_module = start(Lan.host(network, 2), ~w(-epmd_module erl_epmd))
    assert await_fix(without) =~ "resolve: true"
    assert await_fix(own_module) =~ "-epmd_module Elixir.NativeGossip.Epmd"
  end
end
