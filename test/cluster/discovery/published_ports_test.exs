defmodule NativeGossip.Cluster.Discovery.PublishedPortsTest do
  @moduledoc "The manual's `docker run`, on two hosts that only let its published ports in."
  use NativeGossip.Test.LanCase, skip: NativeGossip.Test.Requirement.refusing_filter()

  alias NativeGossip.Dev.{Beam, Lan, Mesh}
  alias NativeGossip.Test.Firewall

  setup do
    [command] = Regex.run(~r/^\$ docker run .*?my_app$/ms, File.read!("docs/containers.md"))
    [_, flags] = Regex.run(~r/ERL_AFLAGS="(.+)"/, command)

    # The second number repeats the first, since a port has to keep it.
    rules =
      for [_, ports | udp] <- Regex.scan(~r"-p 10\.0\.0\.5:([\d-]+):\1(/udp)? ", command) do
        "nft add rule inet filter input #{if udp == [], do: "tcp", else: "udp"} dport " <>
          "#{ports} accept"
      end

    %{flags: String.split(flags), rules: rules}
  end

  test "nodes connect although a health check held the first port at each start", context do
    [first | _] = hosts = Enum.map(1..2, &Lan.host(context.network, &1))

    for host <- hosts do
      Firewall.close(host, [:input])
      Firewall.run(host, context.rules)
    end

    start = fn host ->
      check = Lan.beam(host, name: "rpc", args: ["-hidden" | context.flags], applications: [])
      beam = Lan.child(Lan.room(host, args: context.flags), seeds: ["10.77.0.1", "10.77.0.2"])
      Beam.stop(check)
      beam
    end

    [crashing, other] = beams = Enum.map(hosts, start)
    Mesh.await(beams)
    Beam.crash(crashing)
    Mesh.await([start.(first), other])
  end
end
