defmodule NativeGossip.Cluster.Secrets.RotationTest do
  @moduledoc """
  Real nodes, restarted one by one with another config, are one mesh after each
  restart, and nobody but the one that restarts is disconnected.

  A sniffer reads each packet as a stock node of libcluster 3.5.0 would.
  """
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Encounters, Lan, Mesh}
  alias NativeGossip.Test.{AllClear, Sniffer}

  @secret "a secret for the whole road"
  @old "the old secret of three nodes"
  @new "the new secret of three nodes"

  @counted [
    :sent,
    :received,
    :accepted,
    :accepted_unsigned,
    :copied,
    :announced,
    :echoed,
    :doctor
  ]

  test "adding a secret in three rounds only disconnects the node that restarts", %{
    network: network
  } do
    hosts = Enum.map(1..3, &Lan.host(network, &1))
    sniffer = sniffer(network, [@secret])
    ours = NativeGossip.Strategy
    beams = Map.new(hosts, &start({&1, {ours, []}}))
    Mesh.await(Map.values(beams))

    signed = [secret: @secret, seal: false]
    required = [authentication: :required] ++ signed
    sealed = [secret: @secret, authentication: :required]

    beams = walk(hosts, beams, {ours, signed})
    await_readiness(beams, %{unsigned: 0, signed: [2]})
    # No packet so far was encrypted.
    assert kinds(sniffer) == [{true, :plain, 0}, {true, :plain, nil}]

    beams = walk(hosts, beams, {ours, required})
    _with_copies_for_stock_nodes = kinds(sniffer)
    assert kinds(sniffer) == [{true, :plain, 0}]

    beams = walk(hosts, beams, {ours, sealed})
    await_readiness(beams, %{unsigned: 0, signed: [2]})
    _of_the_last_round = kinds(sniffer)
    assert kinds(sniffer) == [{false, :sealed, 0}]
  end

  test "changing the secret in three rounds only disconnects the node that restarts", %{
    network: network
  } do
    hosts = Enum.map(1..3, &Lan.host(network, &1))
    config = &{NativeGossip.Strategy, [secret: &1, authentication: :required]}
    beams = hosts |> Enum.map(&start({&1, config.([@old])})) |> Map.new()
    Mesh.await(Map.values(beams))

    beams = walk(hosts, beams, config.([@old, @new]))
    await_readiness(beams, %{unsigned: 0, signed: [2, 0]})
    beams = walk(hosts, beams, config.([@new, @old]))
    await_readiness(beams, %{unsigned: 0, signed: [2, 0]})
    beams = walk(hosts, beams, config.([@new]))
    await_readiness(beams, %{unsigned: 0, signed: [2]})
  end

  # One after the other is stopped and started again; after each they are one mesh.
  defp walk([first | hosts], beams, what) do
    beams = restart(first, beams, what)
    AllClear.assert!(Map.values(beams))
    Enum.reduce(hosts, beams, fn host, beams -> restart(host, beams, what) end)
  end

  defp restart(host, beams, what) do
    {stopped, others} = Map.pop!(beams, host.number)
    others = Map.values(others)
    _ = Beam.call_all(others, Encounters, :start, [])
    Beam.stop(stopped)
    {_, started} = start({host, what})
    beams = Map.put(beams, host.number, started)
    Mesh.await(Map.values(beams))

    # The one that restarted is lost and found, and nobody else.
    _ = Beam.call_all(others, Encounters, :fetch, [1])

    for notes <- Beam.call_all(others, Encounters, :stop, []) do
      assert [{:lost, name, _}, {:found, name, _}] = notes
      assert name == stopped.name
    end

    for {_, beam} <- beams, do: assert(refused(beam) == %{}, inspect(beam.name))
    beams
  end

  defp start({host, {strategy, config}}) do
    beam = Lan.beam(host, connect_all: false)
    Lan.join(beam, config, strategy)
    {host.number, beam}
  end

  defp refused(beam) do
    beam |> Lan.counters() |> Map.drop(@counted) |> Map.filter(fn {_cause, n} -> n > 0 end)
  end

  defp await_readiness(beams, expected) do
    read = fn ->
      beams |> Map.values() |> Beam.call_all(NativeGossip, :readiness, [:lan]) |> Enum.uniq()
    end

    Await.until("readiness is #{inspect(expected)}", read, &(&1 == [expected]))
  end

  # A host of its own, on which no other node runs.
  defp sniffer(network, secrets) do
    host = Lan.host(network, 9)
    beam = Lan.beam(host)
    {:ok, address} = host.address |> to_charlist() |> :inet.parse_address()
    :ok = Beam.call(beam, Sniffer, :start, [[port: 45_892, interface: address, secrets: secrets]])
    beam
  end

  # The kinds of packets since the last call, as soon as there is one.
  defp kinds(sniffer) do
    take = fn -> Beam.call(sniffer, Sniffer, :take, []) end
    "a packet is seen" |> Await.until(take, &(&1 != %{})) |> Map.keys() |> Enum.sort()
  end
end
