defmodule NativeGossip.Cluster.Resolve.OverloadTest do
  @moduledoc "An overloaded node still finds its peers, without DNS and epmd."
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Lan, Tls}
  alias NativeGossip.Dev.Network.{Filter, Host}
  alias NativeGossip.Test.{Global, Load}

  defp start(host, args, options),
    do: host |> Lan.room(args: ~w(+S 1) ++ args) |> Lan.child(options)

  # The first lookup loads the code, as a release does at its start.
  defp find_starved(beam, host) do
    arguments = [~c"app", host, :inet]
    find = fn -> Beam.call(beam, NativeGossip.Epmd, :address_please, arguments) end
    found = Await.until("it finds the peer", find, &match?({:ok, _address, _port, 6}, &1))
    {found, Load.call_starved(beam, {NativeGossip.Epmd, :address_please, arguments}, 20_000)}
  end

  for carrier <- [:tcp, :tls] do
    @tag :tmp_dir
    test "a dial of a heard node over #{carrier} needs no process of normal priority", context do
      args = if unquote(carrier == :tls), do: Tls.arguments(context.tmp_dir), else: []
      [here, there] = for n <- 1..2, do: Lan.host(context.network, n)

      # A hidden peer is one that `global` doesn't expect.
      one = start(here, args, [])
      other = start(there, ["-hidden" | args], [])
      hidden = fn -> Beam.call(one, Node, :list, [:hidden]) end
      Await.until("they are connected", hidden, &(&1 == [other.name]))

      {found, starved} = find_starved(one, ~c"room#{there.number}")
      assert starved == {:during, found}
    end
  end

  @tag :tmp_dir
  test "with a full host name in the hosts file, a dial needs no process of normal priority",
       context do
    file = Path.join(context.tmp_dir, "hosts")
    File.write!(file, "10.77.0.2 room2.test")
    here = Host.with_hosts_file(Lan.host(context.network, 1), file)
    there = Lan.host(context.network, 2)
    one = Lan.child(Lan.room(here, host_name: "room1.test", args: ~w(+S 1)))
    Lan.child(Lan.room(there, host_name: "room2.test", args: ~w(-hidden)))

    {found, starved} = find_starved(one, ~c"room2.test")
    assert starved == {:during, found}
  end

  test "the search for an unheard node doesn't wait for global's turn", %{network: network} do
    [_, _, there] = hosts = for n <- 1..3, do: Lan.host(network, n)
    Enum.each(hosts, &Filter.drop_multicast/1)
    options = [seeds: ["10.77.0.1"], broadcast_fallback: false]
    [_seed, one, _other] = beams = Enum.map(hosts, &start(&1, [], options))
    Global.await_sync(beams)

    {found, starved} = find_starved(one, ~c"room#{there.number}")
    assert starved == {:during, found}
  end

  test "hearing and dialling a peer doesn't call the code server", %{network: network} do
    [here, first, second] = for n <- 1..3, do: Lan.host(network, n)
    one = start(here, ~w(-connect_all false), [])

    meet = fn host ->
      peer = start(host, ~w(-connect_all false), connect: {:erlang, :is_atom, []})
      log = fn -> Enum.join(Lan.lines(one)) end
      Await.until("it has dialled", log, &(&1 =~ "connected to #{inspect(peer.name)}"))
    end

    meet.(first)
    tracer = Beam.call(one, :erlang, :spawn, [:timer, :sleep, [:infinity]])
    server = Beam.call(one, :erlang, :whereis, [:code_server])
    loaded = Beam.call(one, :erlang, :loaded, [])
    1 = Beam.call(one, :erlang, :trace, [server, true, [:receive, tracer: tracer]])
    meet.(second)

    {:messages, traces} = Beam.call(one, :erlang, :process_info, [tracer, :messages])
    requests = for {:trace, _, :receive, {:code_call, _, request}} <- traces, do: request
    new = Beam.call(one, :erlang, :loaded, []) -- loaded
    assert Enum.reject(requests, &loads?(&1, new)) == []
  end

  # Outside a release, each module is loaded at its first use.
  defp loads?(request, modules),
    do: is_tuple(request) and Enum.any?(Tuple.to_list(request), &(&1 in modules))

  test "a node answers a peer's question at high priority", %{network: network} do
    beam = start(Lan.host(network, 1), [], [])
    answer = ~S|NativeGossip.Topology.Hearsay.tell("app@room2"); Process.info(self(), :priority)|
    assert Beam.call(beam, Code, :eval_string, [answer]) == {{:priority, :high}, []}
  end
end
