defmodule NativeGossip.Cluster.Migration.StockNodesTest do
  @moduledoc "The stock strategy reads our packets, and we read its."
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Inside, Lan, Mesh}
  alias NativeGossip.Dev.Network.Filter
  alias NativeGossip.Test.AllClear

  @secret [secret: "the secret of this test"]

  for {form, {their_config, our_config}} <- [
        plain: {[], []},
        labelled: {[], [cluster: "app"]},
        signed: {[], [secret: "a secret", seal: false]},
        sealed: {[secret: "a secret"], [secret: "a secret"]}
      ] do
    if form in [:plain, :sealed], do: @tag(:smoke)

    test "a stock node and ours form a mesh and read each other's heartbeats, #{form}",
         %{network: network} do
      beams = Lan.beams(network, 1..3, connect_all: false)
      {stock, ours} = Enum.split(beams, 1)

      Enum.each(beams, &Lan.debug/1)
      Enum.each(stock, &Lan.join(&1, unquote(their_config), Lan.stock()))
      Enum.each(ours, &Lan.join(&1, unquote(our_config)))

      Mesh.await(beams)

      for hearer <- beams, sender <- beams, hearer != sender do
        Await.until(
          "#{hearer.name} has read a heartbeat of #{sender.name}",
          fn -> Lan.logged(hearer, sender.name) end,
          &(&1 > 0)
        )
      end
    end
  end

  for {form, config} <- [plain: [], sealed: @secret] do
    @tag :smoke
    test "a stock node that is only our seed connects, also after it has crashed, #{form}",
         %{network: network} do
      [theirs, ours] = Enum.map(1..2, &Lan.host(network, &1))
      Enum.each([theirs, ours], &Filter.drop_multicast/1)
      beam = Lan.beam(ours)
      Lan.join(beam, [seeds: theirs.address] ++ unquote(config))

      for _start <- 1..2 do
        stock = start(theirs, unquote(config), Lan.stock())
        Mesh.await([beam, stock])
        Beam.crash(stock)
        Mesh.await_none([beam])
      end
    end
  end

  # Only the copies that it asks for can help, since scheduled heartbeats are rare and `unsigned`
  # lasts for two minutes.
  for ending <- [:goodbye, :crash] do
    test "a node that is rolled back after a #{ending} is back at once", %{network: network} do
      hosts = Enum.map(1..3, &Lan.host(network, &1))
      config = [heartbeat_interval: 3_600_000] ++ @secret
      [last | staying] = Enum.map(hosts, &start(&1, config, NativeGossip.Strategy))
      Mesh.await([last | staying])

      finish(last, unquote(ending))
      Mesh.await(staying)
      Mesh.await([start(hd(hosts), @secret, Lan.stock()) | staying])
      assert Enum.sum(for beam <- staying, do: Lan.counters(beam).unsigned) > 0
    end
  end

  test "a cluster with traffic goes to our strategy and back, and no node that stays is cut",
       %{network: network} do
    hosts = Enum.map(1..3, &Lan.host(network, &1))
    beams = Enum.map(hosts, &start(&1, @secret, Lan.stock()))
    await_names(beams)

    for {strategy, ending} <- [{NativeGossip.Strategy, :crash}, {Lan.stock(), :goodbye}],
        host <- hosts,
        reduce: beams do
      [oldest | staying] ->
        before = Enum.map(staying, &Lan.losses/1)
        finish(oldest, ending)
        Mesh.await(staying)
        beams = staying ++ [start(host, @secret, strategy)]
        await_names(beams)
        assert Enum.map(staying, &Lan.losses/1) == Enum.map(before, &(&1 ++ [oldest.name]))
        beams
    end
  end

  test "a child goes back to the stock strategy once its peers are :compatible",
       %{network: network} do
    [host | _] = hosts = Enum.map(1..3, &Lan.host(network, &1))
    [first | staying] = beams = Enum.map(hosts, &child(&1, authentication: :compatible))
    Mesh.await(beams)
    Await.until("the manual's check passes", fn -> hears_multicast?(first) end, & &1)

    finish(first, :crash)
    Mesh.await(staying)
    await_names([start(host, @secret, Lan.stock()) | staying])
  end

  test "the check before going back fails if nodes only meet by the fallback or by seeds",
       %{network: network} do
    [here, there] = hosts = Enum.map(1..2, &Lan.host(network, &1))
    Enum.each(hosts, &Filter.drop_multicast/1)
    beams = [child(here, []), child(there, seeds: here.address)]
    Mesh.await(beams)
    Enum.each(beams, &Lan.await_heartbeats(&1, 3))
    refute Enum.any?(beams, &hears_multicast?/1)
  end

  test "copies are no finding, for a node and for a doctor", %{network: network} do
    [one, other] = Enum.map(1..2, &Lan.host(network, &1))
    ours = start(one, @secret, NativeGossip.Strategy)
    stock = start(other, @secret, Lan.stock())
    doctor = Lan.beam(other, name: nil)

    Lan.debug(stock)
    Await.until("the stock node has read ours", fn -> Lan.logged(stock, ours.name) end, &(&1 > 0))

    report =
      Await.until(
        "the doctor has heard both nodes",
        fn -> Lan.doctor(doctor, config: @secret) end,
        &(length(&1.facts.nodes) == 2)
      )

    assert report.findings == []
    assert Lan.lines(ours, :warning) == []
    AllClear.assert!([ours, stock])
  end

  defp start(host, config, strategy) do
    beam = Lan.beam(host)
    :ok = Lan.count_losses(beam)
    Beam.call(beam, :erlang, :spawn, [Inside, :keep_calling, []])
    :ok = Lan.join(beam, config, strategy)
    beam
  end

  defp child(host, options) do
    host
    |> Lan.beam(args: Lan.resolve_flag())
    |> Lan.child([heartbeat_interval: 200] ++ options ++ @secret)
  end

  defp hears_multicast?(beam) do
    [_, wanted] = Regex.run(~r/the status must say `(.+?)`/, File.read!("docs/upgrading.md"))
    "#{Lan.status(beam)}" =~ wanted
  end

  defp finish(beam, :crash), do: Beam.crash(beam)

  defp finish(beam, :goodbye) do
    :ok = Beam.call(beam, Inside, :stop_cluster, [])
    Beam.stop(beam)
  end

  defp await_names(beams) do
    Mesh.await(beams)
    assert Enum.uniq(Beam.call_all(beams, :global, :sync, [])) == [:ok]
  end
end
