defmodule NativeGossip.Cluster.Discovery.SrvSeedsTest do
  @moduledoc "Seeds whose names only have SRV records, on hosts without multicast."
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Lan, Mesh}
  alias NativeGossip.Dev.Network.{Filter, Host}
  alias NativeGossip.Test.NameServer

  @moduletag :tmp_dir

  @tasks %{{"two.test", :a} => [{10, 77, 0, 2}], {"three.test", :a} => [{10, 77, 0, 3}]}

  setup %{network: network} do
    hosts = Enum.map(1..3, &Lan.host(network, &1))
    Enum.each(hosts, &Filter.only_unicast/1)
    %{hosts: hosts}
  end

  defp service(name, targets) do
    Map.put(@tasks, {name, :srv}, for(target <- targets, do: {0, 0, 8080, to_charlist(target)}))
  end

  defp start(%{hosts: [host | _], tmp_dir: folder}, zone, seeds) do
    {server, host} = NameServer.start(host, folder, zone)
    {server, Lan.child(Lan.room(host), seeds: seeds)}
  end

  defp await_addresses(beam, expected) do
    addresses = fn ->
      for seed <- Lan.status(beam).seeds, do: Enum.map(seed.addresses, &elem(&1, 3))
    end

    Await.until("the seeds are resolved", addresses, &(&1 == expected))
  end

  test "the records lead to their targets, and are followed when a task is replaced", context do
    [_here, second, third] = context.hosts
    {server, beam} = start(context, service("_app._tcp.test", ["two.test"]), "_app._tcp.test")
    old = Lan.child(Lan.room(second))
    Mesh.await([beam, old])
    status = fn -> "#{Lan.status(beam)}" end
    Await.until("it is heard", status, &(&1 =~ "_app._tcp.test: 10.77.0.2 (heard)"))

    Beam.crash(old)
    NameServer.put(server, service("_app._tcp.test", ["three.test"]))
    Mesh.await([beam, Lan.child(Lan.room(third))])
  end

  test "a short name is searched for, and a name with addresses needs no SRV query", context do
    {server, beam} = start(context, service("app.test", ["three.test"]), ["app", "two.test"])
    await_addresses(beam, [[3], [2]])
    assert for({"two.test", type} <- NameServer.queries(server), do: type) == [:a]
  end

  test "the doctor, which only looks once, searches for a short name too", context do
    zone = service("app.test", ["three.test"])
    {_server, host} = NameServer.start(hd(context.hosts), context.tmp_dir, zone)
    assert "#{Lan.doctor(Lan.beam(host, name: nil), config: [seeds: "app"])}" =~ "app: 10.77.0.3"
  end

  test "a query without an answer costs no other target, and no other seed", context do
    too_long_to_search = String.duplicate(String.duplicate("x", 61) <> ".", 4) <> "test"
    zone = service("app.test", ["mute.test", "gone.test", too_long_to_search, "two.test", "."])
    zone = Map.merge(zone, %{{"mute.test", :a} => :silent, {"slow.test", :srv} => :silent})
    {_server, beam} = start(context, zone, ["slow.test", "app.test", "three.test"])
    await_addresses(beam, [[], [2], [3]])

    lines = fn -> Enum.filter(Lan.lines(beam), &(&1 =~ "the seed")) end
    assert [first | _] = Await.until("all are logged", lines, &(length(&1) >= 3))
    assert first == "resolved the seed three.test to 10.77.0.3"
  end

  test "a name stands for all its targets each time, although they outnumber Erlang's cache",
       context do
    tasks = Map.new(1..70, &{{"task#{&1}.test", :a}, [{10, 77, 1, &1}]})
    zone = Map.merge(service("app.test", for({{name, :a}, _} <- tasks, do: name)), tasks)
    {_server, host} = NameServer.start(hd(context.hosts), context.tmp_dir, zone)
    beam = Lan.beam(host, name: nil)

    look_up = fn ->
      Beam.call(beam, NativeGossip.Topology.Seeds.Dns, :seed, ["app.test", :inet])
    end

    all = {:ok, Enum.map(1..70, &{10, 77, 1, &1})}
    for _round <- 1..3, do: assert(look_up.() == all)
  end

  for {failure, types} <- [servfail: [:a, :aaaa, :srv], silent: [:srv]] do
    test "a short name is found if the name server is #{failure} for outside names", context do
      outside = Map.new(unquote(types), &{{"_app._tcp", &1}, unquote(failure)})
      zone = Map.merge(service("_app._tcp.test", ["two.test"]), outside)
      {_server, beam} = start(context, zone, "_app._tcp")
      await_addresses(beam, [[2]])
    end
  end

  test "a search domain that doesn't answer isn't passed over for another cluster's", context do
    zone = Map.put(service("app", ["two.test"]), {"app.test", :srv}, :silent)
    {_server, beam} = start(context, zone, "app")
    Await.until("it gives up", fn -> "#{Lan.status(beam)}" end, &(&1 =~ "[seed_unresolved]"))
  end

  test "a target may be in the hosts file or a search domain, and an unknown one is named",
       context do
    file = Path.join(context.tmp_dir, "hosts")
    File.write!(file, "10.77.0.2 garage\n")
    host = Host.with_hosts_file(hd(context.hosts), file)
    zone = Map.merge(service("app.test", ["garage", "three"]), service("old.test", ["cellar"]))
    {_server, beam} = start(%{context | hosts: [host]}, zone, ["app.test", "old.test"])

    await_addresses(beam, [[2, 3], []])
    named? = &(&1 =~ "old.test: no target of its SRV records has an address (cellar)")
    Await.until("it says so", fn -> "#{Lan.status(beam)}" end, named?)
  end

  test "a final dot keeps a search domain's wildcard from taking a name", context do
    wildcard = %{{"app.corp.test", :a} => [{10, 77, 0, 80}]}
    zone = Map.merge(service("app.corp", ["two.test"]), wildcard)
    {_server, beam} = start(context, zone, ["app.corp", "app.corp."])
    await_addresses(beam, [[80], [2]])
  end

  test "targets in the other family are named as the cause", context do
    zone =
      Map.put(service("app.test", ["six.test"]), {"six.test", :aaaa}, [
        {0xFD00, 0, 0, 0, 0, 0, 0, 1}
      ])

    {_server, beam} = start(context, zone, "app.test")
    Await.until("it says so", fn -> "#{Lan.status(beam)}" end, &(&1 =~ "the other IP family"))
  end

  test "a target of one label needs no search domain", %{hosts: [host | _], tmp_dir: folder} do
    zone = Map.put(service("app", ["garage"]), {"garage", :a}, [{10, 77, 0, 2}])
    {_server, host} = NameServer.start(host, folder, zone)

    for search <- ["", "search .\n"] do
      File.write!("#{folder}/resolv.conf", "nameserver 127.0.0.1\n#{search}")
      beam = Lan.child(Lan.room(host), seeds: "app")
      await_addresses(beam, [[2]])
      Beam.stop(beam)
    end
  end

  test "the second name server is asked if the first refuses, even without TCP", context do
    [host | _] = context.hosts
    Filter.guard_port(host, 53, "drop")
    {_server, host} = NameServer.start(host, context.tmp_dir, service("app.test", ["two.test"]))
    File.write!("#{context.tmp_dir}/resolv.conf", "nameserver 127.0.0.2\nnameserver 127.0.0.1\n")
    await_addresses(Lan.child(Lan.room(host), seeds: "app.test"), [[2]])
  end

  defp other_server("knows no name", [host | _]), do: NameServer.start_empty(host)
  defp other_server("refuses", [_host, other | _]), do: other.address

  defp other_server("is silent", [_host, other | _]) do
    Filter.drop_udp(other, :input, 53)
    other.address
  end

  for second <- ["is silent", "refuses", "knows no name"] do
    test "records beyond one packet give up to 256 addresses if a second name server #{second}",
         context do
      tasks = for n <- 1..40, do: {"task#{n}.test", for(m <- 1..7, do: {10, 77, n, m})}
      zone = service("app.test", Enum.map(tasks, &elem(&1, 0)))
      zone = Enum.into(tasks, zone, fn {name, addresses} -> {{name, :a}, addresses} end)

      {_server, host} = NameServer.start(hd(context.hosts), context.tmp_dir, zone)
      second = other_server(unquote(second), context.hosts)
      File.write!("#{context.tmp_dir}/resolv.conf", "nameserver #{second}\n", [:append])

      beam = Lan.child(Lan.room(host), seeds: "app")
      Await.until("it warns", fn -> Lan.warnings(beam) end, &(:seeds_cut in &1))
    end
  end
end
