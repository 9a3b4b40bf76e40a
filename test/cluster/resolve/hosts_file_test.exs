defmodule NativeGossip.Cluster.Resolve.HostsFileTest do
  @moduledoc "Nothing makes OTP load the hosts file, since a long one would exhaust the memory."
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Lan}
  alias NativeGossip.Dev.Network.Host
  alias NativeGossip.Test.NameServer
  alias NativeGossip.Topology.Seeds.Dns

  @moduletag :tmp_dir

  setup %{network: network, tmp_dir: folder} do
    file = Path.join(folder, "hosts")
    File.write!(file, "100.64.0.2 room2\n")
    [here, there] = for n <- 1..2, do: Lan.host(network, n)
    %{here: Host.with_hosts_file(here, file), there: there}
  end

  defp loaded(beam), do: Beam.call(beam, :ets, :tab2list, [:inet_hosts_file_byname])

  defp await_warning(beam, code),
    do: Await.until("it warns", fn -> Lan.warnings(beam) end, &(code in &1))

  test "the guard of a generated cookie doesn't make OTP load the hosts file", context do
    beam = Lan.room(context.here, cookie: nil, env: [{"HOME", context.tmp_dir}])
    for node <- [beam, Lan.room(context.there)], do: Lan.join(node, [])
    await_warning(beam, :cookie_generated)
    assert loaded(beam) == []
  end

  test "a dial or a probe doesn't make OTP load the hosts file", context do
    only_listens = [connect: {:erlang, :is_atom, []}]
    beam = Lan.child(Lan.room(context.here))
    Lan.child(Lan.room(context.there), only_listens)
    await_warning(beam, :name_elsewhere)
    assert loaded(beam) == []
  end

  test "an SRV target, or a host that the map's task adds, doesn't make OTP load the hosts file",
       context do
    zone = %{{"app.test", :srv} => [{0, 0, 8080, ~c"room2"}]}
    {_server, here} = NameServer.start(context.here, context.tmp_dir, zone)
    beam = Lan.beam(here, name: nil)
    assert Beam.call(beam, Dns, :seed, ["app.test", :inet]) == {:ok, [{100, 64, 0, 2}]}
    assert loaded(beam) == []

    :ok = Beam.call(beam, NativeGossip.Otp, :add_host, [~c"room3", {10, 77, 0, 3}])
    assert Beam.call(beam, :inet, :getaddr, [~c"room2", :inet]) == {:ok, {100, 64, 0, 2}}
    assert loaded(beam) == []
  end
end
