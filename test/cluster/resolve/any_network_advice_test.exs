defmodule NativeGossip.Cluster.Resolve.AnyNetworkAdviceTest do
  @moduledoc """
  Two nodes on one LAN can only meet with `resolve: :any_network`, and a finding names that
  option. All nodes have the same port, as in the manual's recipe.
  """
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Inside, Lan, Mesh, Tls}
  alias NativeGossip.Dev.Network.Host
  alias NativeGossip.Test.NameServer

  @moduletag :tmp_dir

  @pinned ~w(-kernel inet_dist_listen_min 4370)
  @without_epmd ~w(-erl_epmd_port 4370)

  # The hosts in the two names, and the hosts file that both have.
  @shared_name {~w(pi.test pi.test), "127.0.1.1 pi.test"}
  @unknown_names {~w(room1.test room2.test), ""}
  @stale_addresses {~w(10.77.0.80 10.77.0.80), ""}
  @localhost {~w(localhost localhost), "127.0.0.1 localhost"}
  @wrong_lines {~w(room1 room2), "10.77.0.80 room1 room2"}

  # With TLS, a probe can't tell another node from the peer, unless that is this node itself.
  for {setup, names, args, tls?, code} <- [
        {"full names that don't resolve", @unknown_names, @pinned, false, :name_unresolved},
        {"a shared full name", @shared_name, @pinned, false, :name_loopback},
        {"a shared full name, with TLS", @shared_name, @pinned, true, :name_loopback},
        {"the same without epmd", @shared_name, @without_epmd, true, :name_loopback},
        {"two stale addresses", @stale_addresses, @pinned, false, :name_elsewhere},
        {"two wrong lines", @wrong_lines, @pinned, false, :name_elsewhere},
        {"two wrong lines, with TLS", @wrong_lines, @pinned, true, :unknown},
        {"two names at localhost", @localhost, @pinned, false, :name_loopback}
      ] do
    test setup, context do
      args = unquote(args) ++ if unquote(tls?), do: Tls.arguments(context.tmp_dir), else: []

      # Another cluster's node has the address that the stale names lead to.
      Lan.beam(Lan.host(context.network, 80), name: "stranger", args: args)
      beams = Enum.map(boot(context, unquote(names), args), &Lan.child/1)

      for beam <- beams do
        find = fn -> Enum.find(Lan.status(beam).findings, &(&1.code == unquote(code))) end
        fix = Await.until("it has the finding", find, & &1).fix
        assert fix =~ "set resolve: :any_network on all nodes"
        assert Beam.connected(beam) == []
      end

      for beam <- beams, do: :ok = Beam.call(beam, Inside, :stop_application, [])
      Mesh.await(Enum.map(beams, &Lan.child(&1, resolve: :any_network)))
    end
  end

  defp boot(context, {host_names, lines}, args) do
    file = Path.join(context.tmp_dir, "hosts")
    File.write!(file, lines)

    for {host_name, n} <- Enum.with_index(host_names, 1) do
      host = Host.with_hosts_file(Lan.host(context.network, n), file)
      {_server, host} = NameServer.start(host, context.tmp_dir, %{})
      Lan.beam(%{host | address: host_name}, name: "app#{n}", args: args ++ Lan.resolve_flag())
    end
  end
end
