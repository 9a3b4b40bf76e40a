defmodule NativeGossip.Cluster.Resolve.OutrankedTest do
  @moduledoc "With TLS, the node with the lesser name may wait for the dial of the other."
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Lan, Patience, Tls}
  alias NativeGossip.Dev.Network.Host
  alias NativeGossip.Test.{Global, NameServer}

  for {kind, ours, theirs} <- [
        {"a full name", "room1.test", "room2.test"},
        {"a line in the hosts file", "room1", "room2"}
      ] do
    @tag :tmp_dir
    test "a dial that keeps to #{kind} doesn't wait, since the peer may be waiting too",
         context do
      file = Path.join(context.tmp_dir, "hosts")
      File.write!(file, "10.77.0.2 room2")
      [here, there] = for n <- 1..2, do: Lan.host(context.network, n)
      zone = %{{"room2.test", :a} => [{10, 77, 0, 2}]}
      {_server, here} = NameServer.start(Host.with_hosts_file(here, file), context.tmp_dir, zone)

      # The wait would take 80 s.
      args = Tls.arguments(context.tmp_dir) ++ ~w(-kernel net_setuptime 120)
      one = Lan.child(Lan.room(here, host_name: unquote(ours), args: args))
      other = Lan.room(there, host_name: unquote(theirs), args: args)
      Lan.child(other, connect: {:erlang, :is_atom, []}, heartbeat_interval: 200)

      # `global` also expects a node that is connected.
      Global.await_sync([one, other])
      Await.until("it is heard", fn -> Lan.status(one).peers.connected end, &(&1 == 1))

      arguments = [~c"app", to_charlist(unquote(theirs)), :inet]

      assert {:ok, {10, 77, 0, 2}, _port, 6} =
               Beam.call(one, NativeGossip.Epmd, :address_please, arguments, Patience.ms(30_000))
    end
  end
end
