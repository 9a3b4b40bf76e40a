defmodule NativeGossip.Cluster.Resolve.DryRunTest do
  @moduledoc """
  Host 2 has moved, and its record still leads to host 80. Host 1 has the greater name, so its
  pending dial would shut out that of host 2, whose strategy only listens.
  """
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Lan, Mesh, Namespace}
  alias NativeGossip.Dev.Network.Filter
  alias NativeGossip.Diagnosis.Causes
  alias NativeGossip.Resolve.DryRun
  alias NativeGossip.Test.{Connecting, NameServer, OwnEpmd}
  alias NativeGossip.Topology.Distribution

  @moduletag :tmp_dir

  @old {10, 77, 0, 80}
  @only_listens [connect: {:erlang, :is_atom, []}]

  setup %{network: network, tmp_dir: folder} = context do
    [here, there, old] = for n <- [1, 2, 80], do: Lan.host(network, n)
    {_server, here} = NameServer.start(here, folder, %{{"room2.test", :a} => [@old]})

    # A dial that hangs outlasts this test.
    args = ~w(-kernel net_setuptime 120) ++ Map.get(context, :flag, Lan.resolve_flag())
    one = Lan.beam(%{here | address: "room9.test"}, name: "app", args: args)
    other = Lan.room(there, host_name: "room2.test", args: ~w(-kernel inet_dist_listen_min 9100))
    Beam.call(other, NativeGossip.Otp, :add_host, [~c"room9.test", {10, 77, 0, 1}])
    Lan.child(other, [heartbeat_interval: 200] ++ @only_listens)
    %{here: here, there: there, old: old, one: one, other: other}
  end

  defp start(one, options \\ []), do: Lan.child(one, [probe: false] ++ options)

  test "an attempt that hangs at the old address doesn't shut out the peer's dial", context do
    Enum.each([4369, 9100], &Filter.drop_tcp(context.old, &1))
    start(context.one)
    await_hanging_dry_run(context, 9100)
    assert Beam.call(context.other, Node, :connect, [context.one.name])
  end

  for {setup, flag, resolve} <- [
        {"without resolve", [], false},
        {"with our flag, but without resolve", ~w(-epmd_module Elixir.NativeGossip.Epmd), false},
        {"with resolve, but Erlang's own epmd module", ~w(-epmd_module erl_epmd), true}
      ] do
    @tag flag: flag
    test "nor does it #{setup}", context do
      Filter.drop_tcp(context.old, 4369)
      start(context.one, resolve: unquote(resolve))
      await_hanging_dry_run(context, 4369)
      assert Beam.call(context.other, Node, :connect, [context.one.name])
    end
  end

  defp await_hanging_dry_run(context, port),
    do: Await.until("a dry run hangs", fn -> dry_run_hangs?(context, port) end, & &1)

  # On a busy machine, a slow lookup can skip the dry run. This then ends the dial. A socket only
  # counts if no dial was pending before it was seen, or afterwards.
  defp dry_run_hangs?(%{here: here, one: one, other: other}, port) do
    pending = fn -> Beam.call(one, NativeGossip.Otp, :owner, [other.name]) end
    before = pending.()
    waiting = Namespace.read(here.enter, ~w(ss -Htn state syn-sent))
    dial = pending.() || before
    if dial, do: Beam.call(one, Process, :exit, [dial, :kill])
    waiting =~ "10.77.0.80:#{port}" and dial == nil
  end

  @tag flag: []
  test "without resolve, a peer is dialled at another address of its host", context do
    Namespace.ip(context.old.enter, ["address flush dev eth0"])
    Namespace.ip(context.there.enter, ["address add 10.77.0.80/24 dev eth0"])
    Mesh.await([start(context.one, resolve: false), context.other])
    assert Beam.call(context.one, Distribution, :remote_address, [context.other.name]) == @old
  end

  @tag flag: []
  test "an attempt succeeds if the peer connects while its dry run fails", context do
    %{one: one, other: other} = context
    Filter.drop_tcp(context.old, 4369)
    keep_events(one)
    start(one, resolve: false)
    await_hanging_dry_run(context, 4369)
    assert Beam.call(other, Node, :connect, [one.name])

    Beam.call(one, :persistent_term, :erase, [:error])
    Filter.clear(context.old)
    Await.until("it has the event", fn -> kept(one, :ok) end, &(&1 == other.name))
    assert kept(one, :error) == nil
  end

  # Keeps the node of libcluster's last event for each outcome.
  defp keep_events(beam) do
    Beam.call(beam, Code, :eval_string, [
      """
      keep = fn [_, _, outcome], _, facts, nil -> :persistent_term.put(outcome, facts.node) end
      events = for outcome <- [:ok, :error], do: [:libcluster, :connect_node, outcome]
      :telemetry.attach_many(:test, events, keep, nil)
      """
    ])
  end

  defp kept(beam, outcome), do: Beam.call(beam, :persistent_term, :get, [outcome, nil])

  test "an attempt that fails has libcluster's event, and replaces an older cause", context do
    %{one: one, other: other} = context
    Beam.call(one, Causes, :put, [other.name, :attempt, {nil, :setup_timer_timeout}])

    keep_events(one)
    start(one)
    Await.until("it has the event", fn -> kept(one, :error) end, &(&1 == other.name))

    cause = fn -> Beam.call(one, Causes, :get, [other.name, :attempt]) end
    Await.until("the cause is replaced", cause, &(&1 == {nil, nil}))
  end

  describe "an epmd module of the user's own" do
    @describetag flag: OwnEpmd.flag()

    test "is asked in the dry run, which goes by its answer", %{one: one} = context do
      Enum.each([4369, 9100], &Filter.drop_tcp(context.old, &1))
      start(one)
      await_hanging_dry_run(context, 9100)

      Beam.call(one, OwnEpmd, :put, [~c"room2.test", {{10, 77, 0, 2}, 9100}])
      Filter.clear(context.old)
      Mesh.await([one, context.other])
    end

    test "isn't overruled by the epmd at the name's address, without resolve", context do
      Beam.call(context.one, OwnEpmd, :put, [~c"room2.test", {{10, 77, 0, 2}, 9100}])
      Mesh.await([start(context.one, resolve: false), context.other])
    end

    test "takes its own steps for a node that isn't heard", %{one: one} do
      start(one, @only_listens)
      arguments = [~c"unheard", ~c"room2.test", :inet]
      assert Beam.call(one, OwnEpmd, :address_please, arguments) == {:ok, @old}
    end
  end

  test "a connect of the user's own is called without a dry run", %{one: one} do
    start(one, @only_listens)
    Await.until("it has succeeded", fn -> Lan.status(one).peers.connected end, &(&1 == 1))
  end

  # Whether `connect` is called after the dry run.
  defp dials?(beam, node), do: Beam.call(beam, DryRun, :connect, [{:erlang, :is_atom, []}, node])

  defp await_failing_dry_run(beam, node),
    do: Await.until("a dry run fails", fn -> dials?(beam, node) end, &(not &1))

  for {setup, protocols} <- [
        {"a carrier of the user's own gets", [~c"sidecar"]},
        {"several protocols get", [~c"inet_tcp", ~c"inet6_tcp"]}
      ] do
    test "#{setup} no dry run", %{one: one, other: other} do
      await_failing_dry_run(start(one, @only_listens), other.name)
      Connecting.pretend_protocols(one, unquote(protocols))
      assert dials?(one, other.name)
    end
  end

  @tag flag: []
  test "without resolve, a node that Erlang wouldn't dial gets none", %{one: one, other: other} do
    await_failing_dry_run(one, other.name)
    :ok = Beam.call(one, :net_kernel, :allow, [[:"friend@room3.test"]])
    assert dials?(one, other.name)

    :ok = Beam.call(one, :net_kernel, :allow, [[other.name]])
    await_failing_dry_run(one, other.name)
  end

  @tag flag: []
  test "without resolve, it follows the inetrc's line for an address", %{one: one} do
    await_failing_dry_run(one, :"app@10.77.0.80")
    :ok = Beam.call(one, NativeGossip.Otp, :add_host, [~c"10.77.0.80", {10, 77, 0, 2}])
    assert dials?(one, :"app@10.77.0.80")
  end
end
