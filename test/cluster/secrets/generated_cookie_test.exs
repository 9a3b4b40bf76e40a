defmodule NativeGossip.Cluster.Secrets.GeneratedCookieTest do
  @moduledoc "All nodes have a copy of one `~/.erlang.cookie` that Erlang has generated."
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Lan, Mesh}
  alias NativeGossip.Dev.Network.Host

  @moduletag :tmp_dir

  @cookie "QWERTYUIOPASDFGHJKLZ"
  @only_listens [connect: {:erlang, :is_atom, []}]

  setup %{network: network, tmp_dir: home} do
    File.write!("#{home}/.erlang.cookie", @cookie)
    File.chmod!("#{home}/.erlang.cookie", 0o400)
    %{here: Lan.host(network, 1), there: Lan.host(network, 2)}
  end

  defp beam(context, host, options \\ []) do
    env = [{"HOME", context.tmp_dir}, {"XDG_CONFIG_HOME", context.tmp_dir}]
    Lan.beam(host, Keyword.merge([cookie: nil, env: env], options))
  end

  defp await_finding(beam, code) do
    find = fn -> Enum.find(Lan.status(beam).findings, &(&1.code == code)) end
    Await.until("it reports #{code}", find, & &1)
  end

  defp listen(beam) do
    topology = [strategy: NativeGossip.Strategy, config: [heartbeat_interval: 200, probe: false]]
    Beam.call(beam, NativeGossip.Dev.Inside, :start_cluster, [[lan: topology ++ @only_listens]])
  end

  test "another host isn't dialled, and all views say why", context do
    [one, stranger] = for host <- [context.here, context.there], do: beam(context, host)
    Lan.join(one, [])
    listen(stranger)

    finding = await_finding(one, :cookie_generated)
    assert finding.fix =~ ~r/seal: false.*--cookie/
    assert Lan.await_lines(one, :warning) == ["#{finding}"]
    assert Enum.map(Lan.doctor(one).findings, & &1.code) == [:cookie_generated]
    assert Beam.call(one, NativeGossip.Probe, :run, [stranger.name]).cause == :cookie_generated
    assert [%{cause: :cookie_generated}] = Beam.call(one, NativeGossip, :peers, [:lan])
    assert {Lan.warnings(one), Beam.connected(one)} == {[:cookie_generated], []}

    # The application may set the cookie after the topology has started.
    for beam <- [one, stranger], do: Beam.call(beam, Node, :set_cookie, [:ours])
    Mesh.await([one, stranger])
    assert Lan.warnings(one) == []
  end

  test "a peer that has dialled gets the warning too", context do
    [one, old] = beams = for host <- [context.here, context.there], do: beam(context, host)
    true = Beam.call(old, Node, :connect, [one.name])
    Lan.join(one, [])
    listen(old)

    finding = await_finding(one, :cookie_generated)
    assert Lan.await_lines(one, :warning) == ["#{finding}"]
    Mesh.await(beams)
  end

  test "a peer that has dialled from this host gets none, whatever its name", context do
    one = beam(context, context.here)
    other = beam(context, %{context.here | address: "unknown.local"}, name: "b")
    true = Beam.call(other, Node, :connect, [one.name])
    Lan.join(one, [])
    listen(other)

    Await.until("it is a peer", fn -> Lan.status(one).peers.connected end, &(&1 == 1))
    assert {Lan.warnings(one), Lan.lines(one, :warning)} == {[], []}
    refute :cookie_generated in Enum.map(Lan.doctor(one).findings, & &1.code)
  end

  test "nodes on one machine connect under any of its names, without a warning", context do
    hosts = Path.join(context.tmp_dir, "hosts")
    File.write!(hosts, "127.0.0.1 localhost alias.test\n")
    here = Host.with_hosts_file(context.here, hosts)

    for {address, port} <- [{"127.0.0.1", 4001}, {"alias.test", 4002}, {here.address, 4003}] do
      one = beam(context, %{here | address: "127.0.0.2"}, name: "a#{port}")
      other = beam(context, %{here | address: address}, name: "b#{port}")
      topology = [strategy: NativeGossip.Strategy, config: [port: port]] ++ @only_listens
      Beam.call(other, NativeGossip.Dev.Inside, :start_cluster, [[lan: topology]])
      Lan.join(one, port: port)

      Mesh.await([one, other])
      assert {Lan.warnings(one), Lan.lines(one, :warning)} == {[], []}
    end
  end

  for {way, options, config} <- [
        {"is passed by a flag", [cookie: @cookie], []},
        {"has a secret beside it", [], [secret: "the secret of this test", seal: false]}
      ] do
    test "a cookie that #{way} is sent to other hosts, and called weak", context do
      beams = for host <- [context.here, context.there], do: beam(context, host, unquote(options))
      Enum.each(beams, &Lan.join(&1, unquote(config)))
      Mesh.await(beams)
      assert Lan.warnings(hd(beams)) == [:cookie_weak]
    end
  end

  for {flags, options, advice} <- [
        {"two equal flags", [cookie: "ours", args: ~w(-setcookie ours)], "flags cancel"},
        {"a bare flag beside one", [cookie: "ours", args: ~w(-setcookie)], "flags cancel"},
        {"only a bare flag", [args: ~w(-setcookie)], "with --cookie"}
      ] do
    test "with #{flags}, the cookie is the generated one", context do
      one = beam(context, context.here, unquote(options))
      Lan.join(one, [])
      listen(beam(context, context.there))
      assert await_finding(one, :cookie_generated).fix =~ unquote(advice)
    end
  end
end
