defmodule NativeGossip.Cluster.Application.ConsoleTest do
  @moduledoc """
  A console without the child, on the first of three hosts. It can't reach the epmd of the other
  two.
  """
  use NativeGossip.Test.LanCase, skip: NativeGossip.Test.Requirement.refusing_filter()

  alias NativeGossip.Dev.{Await, Beam, Lan, OsProcess}
  alias NativeGossip.Dev.Network.Filter
  alias NativeGossip.Test.{AllClear, Global, Manual}

  setup %{network: network} do
    [_ | others] = hosts = for n <- 1..3, do: Lan.host(network, n)
    Enum.each(others, &Filter.close_port(&1, 4369))
    beams = Enum.map(hosts, &start/1)
    Global.await_sync(beams)
    %{hosts: hosts, beams: beams}
  end

  defp start(host), do: host |> Lan.beam(args: Lan.resolve_flag()) |> Lan.child()

  test "the manual's console costs no connection, also while a node crashes and returns",
       context do
    %{hosts: [host, _, last_host], beams: [one, two, three]} = context
    words = "docs/deploying.md" |> Manual.block("a console") |> String.split()
    console = Lan.beam(host, name: "console", args: for("--hidden" <- words, do: "-hidden"))
    Lan.count_losses(two)
    Global.connect(console, one)
    AllClear.assert!(context.beams)

    Beam.stop(three)
    Global.await_sync([one, two, start(last_host)])
    assert Lan.losses(two) == [three.name]
    assert Beam.call(console, Node, :list, [:connected]) == [one.name]
  end

  test "a tool that ends while the map waits for it is left out", context do
    %{hosts: [host | _], beams: [one | _]} = context
    tool = Lan.beam(host, name: "rpc", args: ["-hidden"])
    Global.connect(tool, one)
    OsProcess.freeze(tool.os_pid)

    ask = {NativeGossip.ClusterMap.Answer, :give, 1}
    Beam.call(one, Code, :ensure_loaded!, [elem(ask, 0)])
    1 = Beam.call(one, :erlang, :trace_pattern, [ask, true, [:call_count]])
    map = Task.async(Beam, :call, [one, NativeGossip, :map, [:lan, [timeout: 60_000]]])
    calls = fn -> Beam.call(one, :erlang, :trace_info, [ask, :call_count]) end
    Await.until("the nodes are asked", calls, &(&1 == {:call_count, 1}))

    Beam.crash(tool)
    assert Enum.map(Task.await(map, :infinity).nodes, & &1.status) == List.duplicate(:answered, 3)
  end

  test "a visible one that keeps coming back gets the advice to hide", context do
    %{hosts: [host | _], beams: [one | _] = beams} = context

    # Otherwise the other nodes would soon dial it, which ends the cuts.
    Filter.close_port(host, 9200)
    ports = ~w(-kernel inet_dist_listen_min 9200 inet_dist_listen_max 9200)
    console = Lan.beam(host, name: "console", args: ports)

    advice = fn ->
      Beam.call(console, Node, :connect, [one.name])

      for beam <- beams,
          %{code: :kept_apart} = finding <- Lan.status(beam).findings,
          do: "#{finding}"
    end

    about_console? = &(&1 =~ ~r/:"console@.*--hidden/)
    assert Await.until("it is named", advice, &Enum.any?(&1, about_console?), within: 120_000)
  end
end
