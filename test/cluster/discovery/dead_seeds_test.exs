defmodule NativeGossip.Cluster.Discovery.DeadSeedsTest do
  @moduledoc """
  Packets that wait in the kernel for hosts which aren't there hold up nothing else,
  and the kernel reports which hosts these are.
  """
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Lan}
  alias NativeGossip.Dev.Network.Filter
  alias NativeGossip.Test.Requirement

  @tag skip: Requirement.netns() || Requirement.linux_sockets()
  test "251 dead seeds take one log line, and the live one still gets most heartbeats",
       %{network: network} do
    [_, seed_host, _] = hosts = Enum.map(1..3, &Lan.host(network, &1))
    Filter.drop_multicast(seed_host)
    [sender, seed, member] = Enum.map(hosts, &Lan.beam/1)
    for beam <- [seed, member], do: Lan.join(beam, heartbeat_interval: 3_600_000)
    Lan.join(sender, seeds: for(n <- 2..254, n != 3, do: "10.77.0.#{n}"))

    warnings = fn -> Lan.lines(sender, :warning) end
    [warning] = Await.until("the dead seeds are in the log", warnings, &(&1 != []))
    # The kernel may not have reported the last ones yet.
    assert warning =~ ~r/can't reach 2[45]. of 252 seeds, including 10.77.0./

    sent = fn -> Lan.counters(sender).sent end
    [by_seed, by_member] = Enum.map([seed, member], &heard/1)
    before = sent.()
    Await.until("50 more heartbeats are sent", sent, &(&1 >= before + 50))
    # It takes turns with the dead ones that the kernel hasn't reported yet.
    assert heard(seed) - by_seed >= 30
    assert heard(member) - by_member >= 45
    assert warnings.() == [warning]
  end

  # It answers when it has read all that came before.
  defp heard(beam), do: Beam.call(beam, NativeGossip, :status, [:lan]).counters.accepted
end
