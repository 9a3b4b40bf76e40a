defmodule NativeGossip.Cluster.Diagnosis.DoctorBesideSeedTest do
  @moduledoc "Only one socket on a port gets a unicast packet, and a doctor opens a second one."
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Lan, Mesh, OsProcess}
  alias NativeGossip.Dev.Network.Filter

  for {what, family, options} <- [
        {"IPv6", :inet6, multicast_addr: "ff02::4747"},
        {"broadcast", :inet, multicast_addr: "10.77.0.255"},
        {"if_addr", :inet, if_addr: "10.77.0.1"}
      ] do
    test "a doctor in a VM of its own leaves unicast to the node, with #{what}", context do
      host = Lan.host(context.network, 1, family: unquote(family))
      seed = Lan.beam(host)
      Lan.join(seed, unquote(options))
      Lan.await_heartbeats(seed, 1)

      doctor = Lan.beam(host, name: nil)
      run = [NativeGossip.Doctor, :run, [[config: unquote(options), seconds: 600]]]
      Beam.call(doctor, :erlang, :spawn, run)
      Await.until("it listens", fn -> OsProcess.udp_sockets(doctor.os_pid, 45_892) end, &(&1 > 0))

      {:ok, address} = :inet.parse_address(~c"#{host.address}")
      {:ok, socket} = :gen_udp.open(0, [unquote(family), netns: "/proc/#{host.os_pid}/ns/net"])

      send_and_count = fn ->
        :ok = :gen_udp.send(socket, address, 45_892, "no heartbeat")
        Lan.counters(seed).malformed
      end

      assert Await.until("the node gets them", send_and_count, &(&1 >= 10))
    end
  end

  test "a doctor that answers blames no peer for the heartbeats that it takes", context do
    hosts = Enum.map(1..2, &Lan.host(context.network, &1))
    Enum.each(hosts, &Filter.only_unicast/1)
    [one, _other] = beams = Enum.map(hosts, &Lan.beam/1)
    Enum.each(beams, &Lan.join(&1, seeds: ["10.77.0.1", "10.77.0.2"]))
    Mesh.await(beams)
    Await.until("it has a peer", fn -> Lan.status(one).peers.connected end, &(&1 == 1))

    assert %{findings: [], facts: %{nodes: [_]}} = Lan.doctor(one, answer: true, seconds: 32)
  end
end
