defmodule NativeGossip.EncryptionTest do
  @moduledoc "The recipe of `docs/encryption.md`, as it stands there, in a release on several hosts."
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Lan, OsProcess, Patience}
  alias NativeGossip.Dev.Network.Host
  alias NativeGossip.Test.{Capture, Release}

  @key String.duplicate("0a1b", 16)
  @other_key String.duplicate("2c3d", 16)

  setup_all do
    folder = Path.expand("tmp/encrypted release")
    File.rm_rf!(folder)
    on_exit(fn -> File.rm_rf!(folder) end)
    File.mkdir_p!(Path.join(folder, "rel/overlays"))

    blocks = Regex.scan(~r/^```\w+\n([%#] (rel\S+)\n.*?)^```/ms, File.read!("docs/encryption.md"))
    for [_, text, file] <- blocks, do: File.write!(Path.join(folder, file), text)
    File.write!(Path.join(folder, "rel/vm.args.eex"), Enum.join(Lan.resolve_flag(), " "))

    %{folder: folder, program: Release.program(Release.make(folder))}
  end

  # Each host only knows its own name, as in a container.
  defp host(context, number) do
    host = Lan.host(context.network, number)
    file = Path.join(context.folder, "hosts-#{number}")
    File.write!(file, "#{host.address} room#{number}\n")
    Host.with_hosts_file(host, file)
  end

  defp environment(host, key) do
    [
      {"ERL_AFLAGS", "-start_epmd false"},
      {"GOSSIP_SECRET", "the secret of this test"},
      {"RELEASE_COOKIE", key},
      {"RELEASE_NODE", "app@room#{host.number}"},
      {"TERM", "xterm"}
    ]
  end

  defp open(host, key, command) do
    [enter | arguments] = host.enter ++ command
    port = OsProcess.open(enter, arguments, environment(host, key), [:stderr_to_stdout])
    {:os_pid, os_pid} = Port.info(port, :os_pid)
    on_exit(fn -> OsProcess.kill(os_pid) end)
    port
  end

  defp run(context, host, key, arguments) do
    [enter | arguments] = host.enter ++ [context.program | arguments]
    System.cmd(enter, arguments, env: environment(host, key), stderr_to_stdout: true)
  end

  defp await_rpc(context, host, key, code, text) do
    ask = fn -> elem(run(context, host, key, ["rpc", "IO.puts(#{code})"]), 0) end
    Await.until("#{code} has #{inspect(text)}", ask, &(&1 =~ text), within: 120_000)
  end

  defp output(port) do
    receive do
      {^port, {:data, text}} -> text <> output(port)
    after
      0 -> ""
    end
  end

  defp await_output(port, text, seen \\ "") do
    unless seen =~ text do
      assert_receive {^port, {:data, more}}, Patience.ms(120_000), "no #{text} in: #{seen}"
      await_output(port, text, seen <> more)
    end
  end

  test "two hosts connect, rpc and remote work, and a capture shows no message", context do
    [one, _two] = hosts = Enum.map(1..2, &host(context, &1))
    for host <- hosts, do: open(host, @key, [context.program, "start"])
    await_rpc(context, one, @key, "inspect(Node.list())", "[:app@room2]")

    recorder = Lan.beam(one, name: nil)
    :ok = Beam.call(recorder, Capture, :start, [])
    call = ~S|:erpc.call(:app@room2, String, :upcase, ["in confidence"])|
    control = ~S|:gen_udp.send(elem(:gen_udp.open(0), 1), {10, 77, 0, 2}, 9, "in the open")|
    await_rpc(context, one, @key, "[#{call}, inspect(#{control})]", "IN CONFIDENCE")

    frames = Beam.call(recorder, Capture, :take, [])
    assert frames =~ "in the open"
    refute frames =~ ~r/in confidence/i

    # A remote shell needs a terminal.
    shell = open(one, @key, ["script", "-qc", "'#{context.program}' remote", "/dev/null"])
    await_output(shell, "iex(app@room1)")
    Port.command(shell, "Node.list()\n")
    await_output(shell, ":app@room2")
  end

  test "another key and a node without TLS are refused, and no log shows a key", context do
    [one, two, three] = Enum.map(1..3, &host(context, &1))

    ports =
      for {host, key} <- [{one, @key}, {two, @other_key}],
          do: open(host, key, [context.program, "start"])

    plain = three |> Lan.room(cookie: @key) |> Lan.child(cluster: "my_app")

    status = "NativeGossip.status(:lan)"
    await_rpc(context, one, @key, status, ~r/\[tls_both\].*room2.*key/)
    assert await_rpc(context, one, @key, status, ~r/\[tls_here\].*room3/) =~ "0 peers connected"
    assert Beam.connected(plain) == []

    log = Enum.map_join(ports, &output/1)
    assert log =~ "[tls_both]"
    refute String.contains?(log, [@key, @other_key])
  end

  test "a missing or short key stops the start, but not eval", context do
    host = host(context, 1)

    for key <- [nil, "short"] do
      assert {"RELEASE_COOKIE is the key for TLS" <> _, 1} = run(context, host, key, ["start"])
    end

    assert run(context, host, nil, ["eval", "IO.write(:done)"]) == {"done", 0}
  end
end
