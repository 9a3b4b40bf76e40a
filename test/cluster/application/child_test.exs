defmodule NativeGossip.Cluster.Application.ChildTest do
  @moduledoc "The child of the README, and the page that shows its cluster."
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Inside, Lan, Mesh}
  alias NativeGossip.Test.AllClear

  @secret [env: [{"GOSSIP_SECRET", "the secret of this test"}]]

  setup %{network: network}, do: %{host: Lan.host(network, 1)}

  defp start(beam, options \\ [], later \\ []) do
    [line] = Regex.run(~r/\{NativeGossip, .+\}/, File.read!("README.md"))
    {{module, readme}, _} = Beam.call(beam, Code, :eval_string, [line])

    Beam.call(beam, Inside, :start_application, [
      [{module, Keyword.merge(readme, options)} | later]
    ])

    beam
  end

  defp render(beam, node) do
    {:safe, html} = Beam.call(beam, NativeGossip.DashboardPage, :render, [%{page: %{node: node}}])
    IO.iodata_to_binary(html)
  end

  # A node doesn't answer if it takes more than a second, or if its connection ends meanwhile.
  defp page(beam, node) do
    answered? = &(not (&1 =~ ~r/\[no_answer\]|doesn&#39;t answer/))
    Await.until("all nodes answer", fn -> render(beam, node) end, answered?)
  end

  test "with a secret, hosts connect and unsigned heartbeats are refused", context do
    [one, _] =
      beams =
      for host <- [context.host, Lan.host(context.network, 2)], do: start(Lan.beam(host, @secret))

    Mesh.await(beams)
    assert Lan.lines(one, :warning) == []
    entry = Beam.call(one, NativeGossip.Topology.Directory, :find!, [:lan])
    assert %{authentication: :required, resolve: true} = entry.options
    AllClear.assert!(beams)
  end

  test "without one, only this project's nodes on this machine do", %{host: host} = context do
    wide = [multicast_if: :all, multicast_addr: host.broadcast]
    beam = &Lan.beam(&1, name: &2, cookie: "QWERTYUIOPASDFGHJKLZ")
    [one, _] = beams = for name <- ~w(a b), do: start(beam.(host, name), wide)
    start(beam.(Lan.host(context.network, 2), "far"), wide)
    start(beam.(host, "other"), cluster: "other_app")
    counters = fn -> Beam.call(one, NativeGossip, :counters, [:lan]) end
    Await.until("the other project is heard", counters, &(&1.cluster > 3))

    Mesh.await(beams)
    assert Lan.lines(one, :warning) == []

    for view <- [
          Lan.lines(one),
          Beam.call(one, NativeGossip, :status, [:lan]),
          page(one, one.name)
        ],
        do: assert("#{view}" =~ "[local_only]")

    AllClear.assert!(beams)
  end

  test "a release whose secret was forgotten has a warning everywhere", %{host: host} do
    beam = start(Lan.beam(host, env: [{"RELEASE_NAME", "my_app"}]))
    assert ["[local_only] " <> _] = Lan.await_lines(beam, :warning)
    assert %{findings: 1} = Beam.call(beam, Inside, :gauges, [])
    assert page(beam, beam.name) =~ ~r/1 finding.*alert-danger.*\[local_only\]/s

    for view <- [Lan.status(beam), Beam.call(beam, NativeGossip, :map, [:lan]), Lan.doctor(beam)],
        do: assert([%{code: :local_only, level: :warning}] = view.findings)
  end

  test "a node without a name gets no warning, and doesn't wait", %{host: host} do
    await = {NativeGossip.Await, nodes: 1, timeout: 3_600_000, on_timeout: :fail}
    beam = start(Lan.beam(host, name: nil), [], [await])
    Await.until("it is mentioned", fn -> "#{Lan.lines(beam)}" end, &(&1 =~ "[not_alive]"))
    assert Beam.call(beam, NativeGossip, :drain, [:lan]) == :ok
    assert Lan.lines(beam, :warning) == []
    assert %{findings: 0} = Beam.call(beam, Inside, :gauges, [])
    assert page(beam, :nonode@nohost) =~ "[not_alive]"
  end

  test "a node that is killed stays on the page, one that stops doesn't", %{host: host} do
    [a, b, c] = beams = for name <- ~w(a b c), do: start(Lan.beam(host, [name: name] ++ @secret))
    Mesh.await(beams)
    Await.until("both are heard", fn -> Lan.status(a).peers.connected end, &(&1 == 2))
    Beam.call(c, NativeGossip, :drain, [:lan])
    Await.until("it leaves", fn -> Lan.status(a).peers.leaving end, &(&1 == 1))
    Enum.each([c, b], &Beam.kill/1)

    page = Await.until("it is shown", fn -> page(a, a.name) end, &(&1 =~ "#{b.name} gone for"))
    assert page =~ "No warnings, but 1 node went away"
    assert %{findings: 0} = Beam.call(a, Inside, :gauges, [])
  end

  test "the page has findings, picture and peers of the selected node", %{host: host} do
    [a, b] = for name <- ~w(a b), do: start(Lan.beam(host, [name: name] ++ @secret))
    Mesh.await([a, b])
    healthy = ~r/Nothing wrong found.*<svg.*Peers of b@.*<td>a@/s
    Await.until("the peer is shown", fn -> page(a, b.name) end, &(&1 =~ healthy))

    start(Lan.beam(host, [name: "c", cookie: :another] ++ @secret))
    shown = ~r/\[cookie\].*<strong>Give both.*<svg.*>not connected<.*Peers of a@/s
    Await.until("the fault is shown", fn -> page(a, a.name) end, &(&1 =~ shown))

    entry = Beam.call(b, NativeGossip.Topology.Directory, :find!, [:lan])

    arguments = [entry.strategy, NativeGossip.Topology.Loop]
    loop = Beam.call(b, NativeGossip.Test.Topology, :part, arguments)

    Beam.call(b, :sys, :suspend, [loop, :infinity])
    Await.until("b is named", fn -> render(a, a.name) end, &(&1 =~ "[no_answer]"))
    assert render(a, :"gone@10.77.0.1") =~ "gone@10.77.0.1 doesn&#39;t answer"
  end
end
