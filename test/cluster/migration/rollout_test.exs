defmodule NativeGossip.Cluster.Migration.RolloutTest do
  @moduledoc """
  The steps of `docs/upgrading.md` and `docs/changing.md`, on three hosts without DNS. There is
  never a second singleton.
  """
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Inside, Lan, Mesh}
  alias NativeGossip.Test.{AllClear, AuthenticatedGossip, Load, Manual, Singleton}

  @secret "the secret of this test"
  @child {NativeGossip, cluster: "my_app", secret: @secret}
  @old [strategy: NativeGossip.Strategy, config: [secret: @secret, authentication: :required]]

  # It stands in for dns_cluster and libcluster's Kubernetes strategies, which dial the addresses
  # of a service.
  @hosts Enum.map(1..3, &:"app@10.77.0.#{&1}")
  @by_dns {Cluster.Supervisor,
           [[dns: [strategy: Cluster.Strategy.Epmd, config: [hosts: @hosts]]]]}

  # The alarms that the manual predicts.
  @side_by_side %{
    "docs/changing.md" => ~w(cluster alone fell_silent hears_nobody heard_by_nobody apart)a
  }
  @first_host %{"docs/upgrading.md" => [:alone, :authenticated_gossip, :check!]}
  @bridged %{"docs/changing.md" => [:name_form, :name_forms]}

  setup %{network: network} do
    %{hosts: Enum.map(1..3, &Lan.host(network, &1))}
  end

  test "rollouts from a topology to the child, then to another label, keep the cluster whole",
       %{hosts: hosts} do
    beams =
      hosts
      |> start_all([{Cluster.Supervisor, [[lan: @old]]}])
      |> restart_all(hosts, [{Cluster.Supervisor, [[old: @old]]}, @child], @side_by_side)
      |> restart_all(hosts, [@child], @side_by_side)
      |> restart_all(hosts, children("round 1, with both children"), @side_by_side)
      |> restart_all(hosts, children("round 2, with the new child"), @side_by_side)

    assert Enum.map(beams, &Lan.status(&1).topology) == [:lan, :lan, :lan]
    AllClear.assert!(beams)
  end

  test "rollouts from DNS to the child, then to another port and group, keep the cluster whole",
       %{hosts: hosts} do
    moved =
      {NativeGossip,
       topology: :new,
       cluster: "my_app",
       secret: @secret,
       port: 4000,
       multicast_addr: "233.252.1.33"}

    hosts
    |> start_all([@by_dns])
    |> restart_all(hosts, [@by_dns, @child], @first_host)
    |> restart_all(hosts, [@child])
    |> restart_all(hosts, [@child, moved], @side_by_side)
    |> restart_all(hosts, [moved], @side_by_side)
    |> AllClear.assert!()
  end

  test "two children add a secret on one machine, and keep the cluster whole", %{
    hosts: [host | _]
  } do
    [{NativeGossip, old}, new] = children("round 1, with both children")
    without_secret = {NativeGossip, Keyword.put(old, :secret, nil)}
    predicted = Map.update!(@side_by_side, "docs/changing.md", &[:malformed | &1])
    start = &add(&1, host, ["-name", "#{&2}@#{host.address}"], &3)

    for children <- [[without_secret], [without_secret, new], [new]],
        name <- ~w(a b),
        reduce: [] do
      [newer, older] ->
        Beam.stop(older)
        beams = start.([newer], name, children)
        if name == "a", do: AllClear.assert!(beams, predicted), else: beams

      fewer ->
        start.(fewer, name, children)
    end
  end

  test "the manual's allow keeps two releases apart, and each together", %{hosts: hosts} do
    code = Manual.block("docs/upgrading.md", "the child, for nodes of the same release")
    code = "[#{String.replace(code, "my-app-nodes", "10.77.0.1")}]"

    start = fn host, release ->
      beam =
        Lan.beam(host, name: release, args: Lan.resolve_flag(), env: [{"GOSSIP_SECRET", @secret}])

      {children, _binding} = Beam.call(beam, Code, :eval_string, [code])
      tap(beam, &Beam.call(&1, Inside, :start_application, [children]))
    end

    [old, replaced, new] = Enum.zip_with(hosts, ~w(app-1 app-1 app-2), start)
    Mesh.await([old, replaced])
    Beam.crash(replaced)
    release = [new, start.(Enum.at(hosts, 1), "app-2")]
    Mesh.await(release)

    filtered = fn ->
      Enum.map(Beam.call_all([old, new], NativeGossip, :counters, [:lan]), & &1.filtered)
    end

    Await.until("both hear the other", filtered, &(Enum.min(&1) > 0))
    assert Beam.connected(old) == []
    AllClear.assert!(release)
  end

  test "the manual's rounds from AuthenticatedGossip keep the cluster whole", %{hosts: hosts} do
    [{Cluster.Supervisor, [both]}] = round_1 = topologies("round 1, beside AuthenticatedGossip")
    [oldest | others] = start_all(hosts, [{Cluster.Supervisor, [Keyword.take(both, [:old])]}])

    Beam.crash(oldest)
    [first | _] = add(others, hd(hosts), by_address(hd(hosts)), round_1)
    assert [%{level: :warning}] = await_findings(first, [:authenticated_gossip])

    AllClear.assert!([first], @first_host)

    beams = restart_all(others ++ [first], tl(hosts), round_1)

    for beam <- beams,
        do: assert([%{level: :info}] = await_findings(beam, [:authenticated_gossip]))

    restart_all(beams, hosts, topologies("round 2, without AuthenticatedGossip"))
  end

  test "a node that only swaps AuthenticatedGossip is led to those rounds", %{hosts: hosts} do
    [old | swapped] = Enum.map(hosts, &Lan.beam/1)
    Lan.join(old, [], AuthenticatedGossip.strategy())

    for {beam, config} <- Enum.zip(swapped, [[], [secret: @secret]]) do
      Lan.join(beam, config)
      [finding] = await_findings(beam, [:authenticated_gossip])
      assert finding.fix =~ "From AuthenticatedGossip"
      refute "#{finding}" =~ "secret"
      Beam.stop(beam)
    end
  end

  # The old names never return, so their nodes say goodbye, as in a deploy. A VM that halts can
  # still be heard after its connections have closed, and the map then takes it for running.
  test "a rollout from names by address to default names keeps the cluster whole", %{
    hosts: [one, two, three] = hosts
  } do
    [last | others] = start_all(hosts, [@child])
    Enum.each(others, &Load.await_stop/1)

    [bridge, ^last] = add([last], two, ~w(-name app@room2), [@child])
    AllClear.assert!([bridge, last], @bridged)
    Load.await_stop(last)

    [first, ^bridge] = add([bridge], one, ~w(-sname app@room1), [@child])
    AllClear.assert!([first, bridge], @bridged)
    Load.await_stop(bridge)

    [first]
    |> add(two, ~w(-sname app@room2), [@child])
    |> add(three, ~w(-sname app@room3), [@child])
    |> AllClear.assert!()
  end

  defp children(title) do
    block = Manual.block("docs/changing.md", title)
    code = String.replace(block, ~S|System.get_env("GOSSIP_SECRET")|, inspect(@secret))
    elem(Code.eval_string("[#{code}]"), 0)
  end

  defp topologies(title) do
    {topologies, _} =
      Code.eval_string("[#{Manual.block("docs/upgrading.md", title)}]", secret: @secret)

    available = fn
      Cluster.Strategy.AuthenticatedGossip -> AuthenticatedGossip.strategy()
      other -> other
    end

    [
      {Cluster.Supervisor,
       [for({name, spec} <- topologies, do: {name, update_in(spec[:strategy], available)})]}
    ]
  end

  defp await_findings(beam, codes) do
    findings = fn -> Lan.status(beam).findings end

    Await.until(
      "it finds #{inspect(codes)}",
      findings,
      &(Enum.map(&1, fn f -> f.code end) == codes)
    )
  end

  defp start_all(hosts, children) do
    hosts |> Enum.reduce([], &add(&2, &1, by_address(&1), children)) |> Enum.reverse()
  end

  # Restarts the nodes one at a time with these children. After the first restart, one new node
  # runs beside old ones, and the status, the doctor and the map may only show the
  # findings that the manual has `predicted`.
  defp restart_all(beams, hosts, children, predicted \\ %{}) do
    Enum.reduce(hosts, beams, fn host, [oldest | others] ->
      Beam.stop(oldest)
      [new | ^others] = add(others, host, by_address(host), children)
      if host == hd(hosts), do: AllClear.assert!([new | others], predicted)
      others ++ [new]
    end)
  end

  defp by_address(host), do: ["-name", "app@#{host.address}"]

  defp add(beams, host, name, children) do
    await = {NativeGossip.Await, nodes: min(length(beams), 1), timeout: 60_000, on_timeout: :fail}
    beam = Lan.beam(host, name: nil, args: name ++ Lan.resolve_flag())
    Beam.prepare_topology(beam)
    :ok = Beam.call(beam, Inside, :start_application, [children ++ [await, Singleton]])

    all = [beam | beams]
    Mesh.await(all)
    roles = fn -> Enum.reject(Beam.call_all(all, Singleton, :role, []), &(&1 == :following)) end
    assert Await.until("one leads", roles, &(&1 != [])) == [:leading]
    all
  end
end
