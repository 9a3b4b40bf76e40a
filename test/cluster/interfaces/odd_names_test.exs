defmodule NativeGossip.Cluster.Interfaces.OddNamesTest do
  @moduledoc "Linux allows almost any character in the name of an interface."
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Lan, Mesh, Namespace}

  setup %{network: network} do
    [here, there] = Enum.map(1..2, &Lan.host(network, &1))
    name = "län\e[31m"

    for step <- [~w(eth0 down), ["eth0", "name", name], [name, "up"]],
        do: Namespace.run(here.enter, ~w(ip link set) ++ step)

    %{one: Lan.beam(here), other: Lan.beam(there)}
  end

  test "control characters are escaped in all output, and letters stay", context do
    %{one: one, other: other} = context
    topology = :"wän\e[32m"
    Lan.child(one, topology: topology)
    Mesh.await([one, Lan.child(other)])
    peers = fn -> Beam.call(one, NativeGossip, :peers, [topology]) end
    table = NativeGossip.Peer.table(Await.until("it has a peer", peers, &(&1 != [])))
    log = fn -> Enum.map_join(Beam.logs(one), &elem(&1, 1)) end

    with_both = [
      Await.until("it has logged", log, &(&1 =~ "joined")),
      "#{Beam.call(one, NativeGossip, :status, [topology])}",
      "#{Lan.doctor(one)}"
    ]

    for text <- [table | with_both], do: assert(text =~ ~S"län\x{1B}[31m" and not (text =~ "\e"))
    for text <- with_both, do: assert(text =~ ~S"wän\x{1B}[32m")
  end

  test "the list of this host's interfaces has their names as they are", %{one: one} do
    Lan.join(one, multicast_if: "none0")
    Await.until("it warns", fn -> Lan.warnings(one) end, &(:interface_missing in &1))
    assert "#{Lan.status(one)}" =~ ~r/only has .*län\\x{1B}/
  end
end
