defmodule NativeGossip.Cluster.Discovery.SlowDnsTest do
  @moduledoc "The name server works, but so slowly that the lookup of an unknown name times out."
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Inside, Lan}
  alias NativeGossip.Test.NameServer
  alias NativeGossip.Topology.Seeds
  alias NativeGossip.Topology.Seeds.Dns

  @tag :tmp_dir
  test "a seed that is back in the DNS doesn't wait for its turn", context do
    {server, host} = NameServer.start(Lan.host(context.network, 1), context.tmp_dir, %{})
    NameServer.delay(server, 700)
    beam = Lan.beam(host)
    Lan.join(beam, seeds: Enum.map(1..6, &"host#{&1}.test"))

    [_, _, _, _, before_it, last] = seeds_state(beam).list.timed_out

    # With only an IPv6 address, the name before it gets another error once it has had its turn.
    ipv6 = {0xFD00, 0, 0, 0, 0, 0, 0, 1}
    NameServer.put(server, %{{before_it, :aaaa} => [ipv6], {last, :a} => [{10, 77, 0, 2}]})

    found? = &Enum.any?(&1.seeds, fn seed -> seed.addresses != [] end)
    status = Await.until("it is found", fn -> Lan.status(beam) end, found?)
    reasons = for %{facts: %{name: ^before_it, reason: reason}} <- status.findings, do: reason
    assert reasons == [:timeout]

    # By default, Erlang would give up on each query before its answer arrives.
    NameServer.delay(server, 2_800)
    assert Beam.call(beam, Dns, :listed?, [last, :inet, :infinity])
  end

  @tag :tmp_dir
  test "a name that answers at once goes before one that answered late", context do
    {server, host} = NameServer.start(Lan.host(context.network, 1), context.tmp_dir, %{})
    beam = Lan.beam(host)
    [late, prompt] = names = ["late.test", "prompt.test"]
    Lan.join(beam, seeds: names)

    # Getting here by real timeouts would take several rounds.
    state = seeds_state(beam)
    state = %{state | list: %{state.list | timed_out: names}, back_late: [late]}
    NameServer.put(server, %{{prompt, :a} => [{10, 77, 0, 2}]})

    order = fn ->
      {:noreply, %{list: list}} = Beam.call(beam, Seeds, :handle_info, [:round, state])
      list.preferred
    end

    # A busy machine can make any answer late, so the same round may have to run again.
    assert Await.until("it answers at once", order, &(prompt in &1)) == [prompt, late]
  end

  # The process only answers once its round has ended.
  defp seeds_state(beam) do
    strategy = Beam.call(beam, Inside, :strategy, [:lan])
    %{supervisor: supervisor} = Beam.call(beam, :sys, :get_state, [strategy])
    children = Beam.call(beam, Supervisor, :which_children, [supervisor])
    {Seeds, seeds, _type, _modules} = List.keyfind(children, Seeds, 0)
    Beam.call(beam, :sys, :get_state, [seeds, :infinity])
  end
end
