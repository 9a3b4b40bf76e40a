defmodule NativeGossip.Cluster.Discovery.SlowDnsTest do
  @moduledoc "The name server works, but so slowly that the lookup of an unknown name times out."
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Inside, Lan}
  alias NativeGossip.Test.NameServer
  alias NativeGossip.Topology.{Dns, Seeds}

  @tag :tmp_dir
  test "a seed that is back in the DNS doesn't wait for its turn", context do
    {server, host} = NameServer.start(Lan.host(context.network, 1), context.tmp_dir, %{})
    NameServer.delay(server, 700)
    beam = Lan.beam(host)
    Lan.join(beam, seeds: Enum.map(1..6, &"host#{&1}.test"))

    [_, _, _, _, before_it, last] = queue(beam)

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

  # The names that wait for their turn. The process only answers once its round has ended.
  defp queue(beam) do
    strategy = Beam.call(beam, Inside, :strategy, [:lan])
    %{supervisor: supervisor} = Beam.call(beam, :sys, :get_state, [strategy])
    children = Beam.call(beam, Supervisor, :which_children, [supervisor])
    {Seeds, seeds, _type, _modules} = List.keyfind(children, Seeds, 0)
    Beam.call(beam, :sys, :get_state, [seeds, :infinity]).list.timed_out
  end
end
