defmodule NativeGossip.Cluster.Repair.OptionTest.Case do
  @moduledoc """
  Each value of `repair` has its own pair of nodes on the same two hosts, so one fault hits them
  all.
  """

  alias NativeGossip.Dev.{Await, Beam, Lan, Mesh}

  def pairs(network, values) do
    hosts = Enum.map(1..2, &Lan.host(network, &1))
    args = ~w(-kernel net_ticktime 3600)

    pairs =
      for {repair, n} <- Enum.with_index(values) do
        beams = for host <- hosts, do: Lan.beam(host, name: "n#{n}", args: args)
        Enum.each(beams, &Lan.join(&1, repair: repair, port: 4000 + n))
        Mesh.await(beams)
        :ok = Beam.call(hd(beams), :global, :sync, [])
        Await.until("it is heard", fn -> Lan.status(hd(beams)).peers.connected end, &(&1 == 1))
        {repair, beams}
      end

    {hosts, pairs}
  end

  @doc "The values whose pairs are repaired, a few seconds after the first one is."
  def repaired(pairs, repaired?) do
    values = fn -> for {repair, beams} <- pairs, repaired?.(beams), do: repair end
    Await.until("one is repaired", values, &(&1 != []))
    {_repair, [_one, other]} = hd(pairs)
    Lan.await_heartbeats(other, 50)
    values.()
  end
end

defmodule NativeGossip.Cluster.Repair.OptionTest.Global do
  use NativeGossip.Test.LanCase

  import NativeGossip.Cluster.Repair.OptionTest.Case

  alias NativeGossip.Dev.{Await, Beam, Inside, Lan, Mesh}
  alias NativeGossip.Test.Global

  test "only :global repairs global, and one topology is enough", %{network: network} do
    {_hosts, pairs} = pairs(network, [[:global], [:sockets, :address], false])
    for {_repair, [_one, other]} <- pairs, do: :yes = Global.register(other, :singleton)

    # The guard looks for half a minute after a topology has started.
    for {{repair, [one, other]}, n} <- Enum.with_index(pairs) do
      Global.forget(one, other)
      Lan.child(one, topology: :second, port: 5000 + n, resolve: false, repair: repair)
    end

    has_name? = fn [one, _other] -> Global.owner(one, :singleton) != nil end
    assert repaired(pairs, has_name?) == [[:global]]

    {false, [one, _other] = beams} = List.last(pairs)
    assert Lan.status(one).repairs_off == [:global, :sockets, :address]
    Lan.child(one, topology: :third, port: 6000, resolve: false, repair: "global")
    assert "#{Lan.status(one)}" =~ ~r/repairs +off: sockets, address$/m
    Await.until("it is repaired", fn -> has_name?.(beams) end, & &1)
  end

  test "with false, nothing of ours passes over a connection", %{network: network} do
    [one, other] = beams = Lan.beams(network, 1..2, args: ~w(-kernel net_ticktime 3600))
    config = [repair: false, secret: "the secret of this test"]
    :yes = Global.register(one, :singleton)
    :ok = Beam.call(other, :sys, :suspend, [NativeGossip.Topology.GlobalGuard])
    Enum.each(beams, &Lan.join(&1, config))
    Mesh.await(beams)

    assert {:ok, %{names_missing: false}} =
             Beam.call(other, NativeGossip, :await, [:lan, [nodes: 1]])

    :ok = Beam.call(other, :sys, :log, [NativeGossip.Topology.GlobalGuard, {true, 10_000}])
    :ok = Beam.call(other, :sys, :resume, [NativeGossip.Topology.GlobalGuard])

    Lan.await_heartbeats(one, 10)
    packets = fn -> Beam.call(one, :net_kernel, :node_info, [other.name]) |> elem(1) end
    before = packets.()

    # A new incarnation looks like a reboot.
    Beam.call(other, Inside, :stop_cluster, [])
    Lan.join(other, config)
    Lan.await_heartbeats(one, 300)
    assert Keyword.take(packets.(), [:in, :out]) == Keyword.take(before, [:in, :out])

    {:ok, log} = Beam.call(other, :sys, :log, [NativeGossip.Topology.GlobalGuard, :get])
    assert {:in, {:nodeup, one.name}} in log
    refute {:in, {:guarding, one.name}} in log
  end
end

defmodule NativeGossip.Cluster.Repair.OptionTest.Sockets do
  use NativeGossip.Test.LanCase, skip: NativeGossip.Test.Requirement.retry_cap()

  import NativeGossip.Cluster.Repair.OptionTest.Case

  alias NativeGossip.Dev.{Beam, Network}

  test "only :sockets changes a socket", %{network: network} do
    {[_, gone], pairs} = pairs(network, [[:sockets], [:global, :address]])
    Network.split(network, [gone])

    for {_, [one, other]} <- pairs,
        do: Beam.call(one, Kernel, :send, [{:nobody, other.name}, :hi])

    capped? = fn [one, _other] ->
      [{_node, socket}] = Beam.call(one, :erlang, :system_info, [:dist_ctrl])
      {:ok, [{:raw, _, _, cap}]} = Beam.call(one, :inet, :getopts, [socket, [{:raw, 6, 44, 4}]])
      cap != <<120_000::32-native>>
    end

    assert repaired(pairs, capped?) == [[:sockets]]
  end
end

defmodule NativeGossip.Cluster.Repair.OptionTest.Address do
  use NativeGossip.Test.LanCase

  import NativeGossip.Cluster.Repair.OptionTest.Case

  alias NativeGossip.Dev.Lan
  alias NativeGossip.Dev.Network.Interface

  test "only :address ends connections after a new address", %{network: network} do
    {[moved, _], pairs} = pairs(network, [[:address], [:global, :sockets]])
    for {_repair, [one, _other]} <- pairs, do: Lan.count_losses(one)
    Interface.renumber(moved, "10.77.0.77")

    assert repaired(pairs, fn [one, _other] -> Lan.losses(one) != [] end) == [[:address]]
  end
end
