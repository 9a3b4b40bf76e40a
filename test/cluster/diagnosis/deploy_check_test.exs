defmodule NativeGossip.Cluster.Diagnosis.DeployCheckTest do
  @moduledoc "`NativeGossip.check!/2` on a node that has a peer, but may not have its cluster."
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Inside, Lan, Mesh}
  alias NativeGossip.Dev.Network.Filter
  alias NativeGossip.Test.Global

  @no_cuts ~w(-kernel prevent_overlapping_partitions false)

  defp check(beam) do
    Beam.call(beam, NativeGossip, :check!, [:logger, [timeout: 0]])
  rescue
    error in RuntimeError -> error.message
  end

  defp await_heard(beam, count) do
    peers = fn -> Beam.call(beam, NativeGossip, :peers, [:lan]) end
    Await.until("it hears all", peers, &(length(&1) == count))
  end

  # The first node reaches the second. Neither reaches the third, which they hear.
  defp start_blocked(network, args, options) do
    [_here, _second, blocked] = hosts = Enum.map(1..3, &Lan.host(network, &1))
    Filter.reject_tcp(blocked)
    [one, two, _] = beams = for host <- hosts, do: Lan.child(Lan.beam(host, args: args), options)
    Await.until("it has a peer", fn -> Beam.connected(one) end, &(&1 == [two.name]))
    await_heard(one, 2)
    {blocked, beams}
  end

  test "it fails while a peer is heard but not connected, and names it", %{network: network} do
    {host, [one, _two, blocked] = beams} = start_blocked(network, @no_cuts, [])
    assert check(one) =~ "hears #{inspect(blocked.name)}, but isn't connected"

    Filter.clear(host)
    Mesh.await(beams)
    Await.until("it passes", fn -> check(one) end, &(&1 == :ok))
  end

  # The last node and the second neither hear nor reach each other.
  defp start_unheard(network, args, before_it_joins \\ & &1) do
    [_first, second, last] = hosts = Enum.map(1..3, &Lan.host(network, &1))
    Filter.block_tcp(last, second)
    Filter.drop_udp_of(last, second, 45_892)
    Filter.drop_udp_of(second, last, 45_892)
    [one, two, new] = beams = Enum.map(hosts, &Lan.beam(&1, args: args))
    Global.await_sync(Enum.map([one, two], &Lan.child(&1, heartbeat_interval: 200)))
    before_it_joins.(one)
    Lan.child(new, heartbeat_interval: 200)
    {last, beams}
  end

  defp expected(beam), do: Beam.call(beam, GenServer, :call, [:global_name_server, :get_known])

  test "it fails before `global` has introduced a node that isn't heard", %{network: network} do
    {_host, [one, two, new]} = start_unheard(network, [], &Global.lock/1)
    Await.until("it has a peer", fn -> Beam.connected(new) end, &(&1 == [one.name]))
    Await.until("it fails", fn -> inspect(check(new)) end, &(&1 =~ to_string(two.name)))
    refute two.name in expected(new)
  end

  test "it fails while `global` dials a node that isn't heard, and names it", context do
    {host, [_one, two, new] = beams} =
      start_unheard(context.network, ~w(-kernel net_setuptime 120))

    Await.until("it is introduced", fn -> expected(new) end, &(two.name in &1))
    assert check(new) =~ "has #{inspect(two.name)}, but this node isn't connected"

    Filter.clear(host)
    Mesh.await(beams)
    Await.until("it passes", fn -> check(new) end, &(&1 == :ok))
  end

  test "after that dial has failed, it fails until the node has gone", %{network: network} do
    args = ~w(-kernel net_setuptime 3) ++ @no_cuts
    {_host, [_one, two, new]} = start_unheard(network, args)
    Await.until("it has failed", fn -> inspect(Beam.logs(new)) end, &(&1 =~ "failed to connect"))
    Await.until("it is forgotten", fn -> expected(new) end, &(two.name not in &1))
    assert check(new) =~ "has #{inspect(two.name)}, but this node isn't connected"

    Beam.crash(two)
    Await.until("it passes", fn -> check(new) end, &(&1 == :ok), within: 20_000)
  end

  test "it passes after a crash, and once a console that it couldn't reach has left", context do
    [here, there] = Enum.map(1..2, &Lan.host(context.network, &1))
    [one, two, crashing] = beams = [Lan.beam(here), Lan.beam(there), Lan.beam(there, name: "c")]
    Global.await_sync(Enum.map(beams, &Lan.child/1))
    Beam.crash(crashing)
    Await.until("it passes", fn -> check(one) end, &(&1 == :ok), within: 20_000)

    # The console's own dial hangs, so `global` cuts no connection before it has left.
    third = Lan.host(context.network, 3)
    Filter.block_tcp(third, here)
    console = Lan.beam(third)
    Global.connect(console, two)
    Await.until("it is introduced", fn -> expected(one) end, &(console.name in &1))
    Beam.crash(console)
    Await.until("it has failed", fn -> inspect(Beam.logs(one)) end, &(&1 =~ "failed to connect"))
    Await.until("it passes", fn -> check(one) end, &(&1 == :ok), within: 20_000)
  end

  for {setting, args, options} <- [
        {"connect_all false", ~w(-connect_all false), []},
        {"a custom connect", @no_cuts, [connect: {NativeGossip.Test.Topology, :dial, []}]}
      ] do
    test "with #{setting}, one peer is enough", %{network: network} do
      {_host, [one | _]} = start_blocked(network, unquote(args), unquote(Macro.escape(options)))
      Await.until("it passes", fn -> check(one) end, &(&1 == :ok))
    end
  end

  test "it ignores nodes with another cookie or kind of name, even without probes", context do
    [here, there] = Enum.map(1..2, &Lan.host(context.network, &1))
    outsiders = [Lan.beam(there, name: "staging", cookie: :another), Lan.room(there)]
    [one, _two] = beams = [Lan.beam(here, name: "z"), Lan.beam(there)]
    Enum.each(beams ++ outsiders, &Lan.child(&1, probe: false))
    await_heard(one, 3)
    Await.until("it passes", fn -> check(one) end, &(&1 == :ok))
  end

  test "it ignores a node that isn't allowed, and a console that dials no node", context do
    [here, there] = Enum.map(1..2, &Lan.host(context.network, &1))
    [one, two] = beams = [Lan.beam(here), Lan.beam(there)]
    console = Lan.beam(there, name: "console", args: ~w(-dist_listen false))
    Beam.call_all(beams, :net_kernel, :allow, [[one.name, two.name, console.name]])

    Enum.each([Lan.beam(there, name: "stranger") | beams], &Lan.child/1)
    Lan.child(console, connect: {:erlang, :is_atom, []})
    await_heard(one, 3)
    Await.until("it passes", fn -> check(one) end, &(&1 == :ok))
  end

  test "it fails if the secret was forgotten, unless another topology has one", context do
    host = Lan.host(context.network, 1)
    [one, _two] = beams = for name <- ~w(a b), do: Lan.beam(host, name: name)
    Enum.each(beams, &Lan.child(&1, secret: nil, seeds: "10.77.0.255"))
    Mesh.await(beams)
    assert check(one) =~ ~r/lacks its secret. .local_only/

    child = {NativeGossip, topology: :new, secret: "the secret of this test"}
    :ok = Beam.call(one, Inside, :start_application, [[child]])
    Await.until("it passes", fn -> check(one) end, &(&1 == :ok))
  end
end
