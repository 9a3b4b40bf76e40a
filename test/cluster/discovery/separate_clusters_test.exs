defmodule NativeGossip.Cluster.Discovery.SeparateClustersTest do
  @moduledoc """
  Real nodes in one group are not connected across labels or
  secrets, and one that leaves is dialled by nobody.
  """
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Inside, Lan, Mesh}
  alias NativeGossip.Test.{AllClear, Topology}

  @secret "one secret of all clusters"

  test "two clusters with labels on one group and one secret stay apart", %{network: network} do
    beams = Lan.beams(network, 1..4)
    {blue, green} = Enum.split(beams, 2)
    Enum.each(blue, &Lan.join(&1, secret: @secret, cluster: "blue"))
    Enum.each(green, &Lan.join(&1, secret: @secret, cluster: "green"))
    Mesh.await(blue)
    Mesh.await(green)

    for beam <- beams do
      counters = fn -> Lan.counters(beam) end
      counts = Await.until("it hears the other cluster", counters, &(&1.cluster >= 20))
      assert %{signature: 0, undecryptable: 0, announced: announced} = counts
      assert announced <= 1
    end

    assert Mesh.full?(Mesh.seen(blue)) and Mesh.full?(Mesh.seen(green))

    assert Enum.flat_map(beams, &Lan.warnings/1) == []
    AllClear.assert!(blue)

    for beam <- beams do
      Await.until("it is logged", fn -> "#{Lan.lines(beam, :info)}" end, &(&1 =~ "[cluster]"))
    end
  end

  test "another label is a warning on a node that has a secret and no peers",
       %{network: network} do
    [labelled, unlabelled, blue, green] = Lan.beams(network, 1..4)
    Lan.join(labelled, secret: @secret, cluster: "app")
    Lan.join(unlabelled, secret: @secret)
    Lan.join(blue, port: 4000, cluster: "blue")
    Lan.join(green, port: 4000, cluster: "green")

    for beam <- [labelled, unlabelled] do
      Await.until("it warns", fn -> Lan.warnings(beam) end, &(&1 == [:cluster]))
      Await.until("it logs", fn -> "#{Lan.lines(beam, :warning)}" end, &(&1 =~ "[cluster]"))
    end

    assert [%{code: :cluster, level: :info}] = Lan.status(blue).findings
  end

  test "a node that starts beside another cluster doesn't warn about it before it meets its peer",
       %{network: network} do
    [stranger, first, second] = Lan.beams(network, 1..3)
    Lan.join(stranger, secret: "another " <> @secret, heartbeat_interval: 10)

    # The peer has three seconds to be heard, and a start may take longer. So it is ready, but
    # silent.
    Lan.join(second, secret: @secret)
    strategy = Beam.call(second, Inside, :strategy, [:lan])
    loop = Beam.call(second, Topology, :part, [strategy, NativeGossip.Topology.Loop])
    :ok = Beam.call(second, :sys, :suspend, [loop, :infinity])

    Lan.join(first, secret: @secret)
    Await.until("it hears the stranger", fn -> Lan.counters(first) end, &(&1.undecryptable > 0))
    :ok = Beam.call(second, :sys, :resume, [loop])

    Await.until(
      "it is logged",
      fn -> "#{Lan.lines(first, :info)}" end,
      &(&1 =~ "[undecryptable]")
    )

    assert Lan.lines(first, :warning) == []
  end

  test "a drained node isn't dialled until its strategy restarts", %{network: network} do
    [leaving | others] = beams = Lan.beams(network, 1..3, connect_all: false)
    Enum.each(beams, &Lan.join(&1, secret: @secret))
    Mesh.await(beams)
    :ok = Beam.call(leaving, NativeGossip, :drain, [:lan])

    # Four heartbeats within a second say so. Nobody is disconnected.
    Await.until(
      "it is silent while the others send",
      fn -> sent_meanwhile(leaving) end,
      &(&1 == 0)
    )

    assert Mesh.full?(Mesh.seen(beams))

    # Three heartbeats of each other node come while the two hear nothing of it, and dial nobody.
    for beam <- others, do: Beam.call(leaving, Node, :disconnect, [beam.name])
    Mesh.await(others)

    # A node that was dialled before it heard the other one finds out later that they are
    # connected.
    connected = fn beam ->
      for peer <- Beam.call(beam, NativeGossip, :peers, [:lan]),
          peer.state == :connected,
          do: peer
    end

    Await.until("both know it", fn -> Enum.map(others, connected) end, &match?([[_], [_]], &1))
    announced = fn -> Enum.map(beams, &Lan.counters(&1).announced) end
    before = announced.()
    heard = Lan.counters(leaving).accepted

    Await.until(
      "it hears the others",
      fn -> Lan.counters(leaving) end,
      &(&1.accepted > heard + 20)
    )

    assert announced.() == before
    assert Beam.connected(leaving) == []

    Beam.call(leaving, Inside, :stop_cluster, [])
    Lan.join(leaving, secret: @secret)
    Mesh.await(beams)
  end

  # How many heartbeats a node sends until it has heard four more of the others, which takes
  # seconds.
  defp sent_meanwhile(beam) do
    before = Lan.counters(beam)

    later =
      Await.until(
        "four are heard",
        fn -> Lan.counters(beam) end,
        &(&1.accepted >= before.accepted + 4)
      )

    later.sent - before.sent
  end
end
