defmodule NativeGossip.Cluster.Interfaces.LostMembershipTest do
  @moduledoc """
  A membership that is gone gives no error, and a bridge that
  forgot a member learns it from a join that is told again.
  """
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Lan, Mesh, OsProcess}
  alias NativeGossip.Dev.Network.{Filter, Interface}
  alias NativeGossip.Test.Requirement
  alias NativeGossip.Test.Faults.Membership

  @port 45892
  @group {233, 252, 1, 32}

  setup %{network: network} do
    {:ok, hosts: Enum.map(1..2, &Lan.host(network, &1))}
  end

  test "a membership that was removed is renewed once the echo is missing",
       %{hosts: hosts} do
    [_witness, struck] = joined(hosts)
    before = Lan.lines(struck)

    # It may have joined again before we could look. The log shows that the membership was gone.
    assert Beam.call(struck, Membership, :leave, [@port, @group]) > 0
    joined_and_heard(struck)

    assert [warning, over] = told_since(struck, before)
    assert warning =~ ~r/^\[no_echo\] .* on eth0/
    assert over =~ "cleared: [no_echo]"
  end

  test "a membership is renewed after its interface is recreated at once",
       %{hosts: [_, host] = hosts} do
    [_witness, struck] = joined(hosts)
    before = Lan.lines(struck)
    Interface.replug(host)

    joined_and_heard(struck)

    # Without an interface it joins the group on the loopback.
    of_eth0 = &(&1 =~ ~r/(left|joined|no_echo\]) .* on eth0/)
    lines = struck |> told_since(before) |> Enum.filter(of_eth0)
    # A scan saw it gone, or the echo was missing.
    assert Enum.map(lines, &hd(String.split(&1))) in [~w(left joined), ~w([no_echo] cleared:)]
  end

  @tag skip: Requirement.netns() || Requirement.bridge_groups()
  test "a membership that a switch forgot is renewed once the peers fall silent",
       %{hosts: [_, host] = hosts} do
    Filter.snoop(host)
    beams = joined(hosts)
    group = @group |> :inet.ntoa() |> to_string()
    Await.until("the switch knows it", fn -> Filter.snooped?(host, group) end, & &1)

    # Only who was heard can be missed.
    heard = fn -> Lan.counters(Enum.at(beams, 1)).accepted end
    Await.until("it has heard the other host", heard, &(&1 > 0))

    Filter.forget(host, group)
    assert OsProcess.joined?(Enum.at(beams, 1).os_pid, @group)
    before = Lan.counters(Enum.at(beams, 1))

    Await.until("told", fn -> Filter.snooped?(host, group) end, & &1)

    hears(Enum.at(beams, 1), before)
  end

  defp joined(hosts) do
    beams = Enum.map(hosts, &Lan.beam/1)
    Enum.each(beams, &Lan.join(&1, port: @port, heartbeat_interval: 500))
    Mesh.await(beams)

    # The other node may have connected before this one has told of its own group.
    for beam <- beams do
      told = fn -> Lan.lines(beam, :info) end
      Await.until("it told that it joined", told, &Enum.any?(&1, fn l -> l =~ "joined" end))
    end

    beams
  end

  # Returns the node's log lines about its network, once the last one says that eth0 hears the
  # group again. If a heartbeat was due while the interface was gone, a later line says that
  # sending works again, so that line is ignored.
  defp told_since(struck, before) do
    aside = ~r/^(connected|cleared: \[(send_by|loopback_only)\]) /
    news = fn -> Enum.reject(Lan.lines(struck) -- before, &(&1 =~ aside)) end
    is_over = &(List.last(&1, "") =~ ~r/^(joined|cleared: \[no_echo\]) .* on eth0/)
    Await.until("it is said to be over", news, is_over)
  end

  defp joined_and_heard(struck) do
    joined? = fn -> OsProcess.joined?(struck.os_pid, @group, "eth0") end
    Await.until("the group is joined again", joined?, & &1)

    hears(struck, Lan.counters(struck))
  end

  defp hears(struck, before) do
    Await.until(
      "it hears the other host",
      fn -> Lan.counters(struck) end,
      &(&1.accepted > before.accepted)
    )
  end
end
