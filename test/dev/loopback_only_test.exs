defmodule NativeGossip.Dev.LoopbackOnlyTest do
  @moduledoc "The check with which CI keeps the tests off the network."
  use ExUnit.Case, async: true

  @moduletag :linux
  @moduletag skip: NativeGossip.Test.Requirement.netns()

  defp check(command, env \\ []),
    do: System.cmd(Path.expand("bin/loopback-only"), command, env: env, stderr_to_stdout: true)

  defp shell(script), do: check(["bash", "-c", script])

  # The port is open while the script runs.
  defp listen(options, script, env \\ []) do
    code = ~s|{ok, _} = gen_tcp:listen(4000, [#{options}]), os:cmd("#{script}"), halt().|
    check(["erl", "-noshell", "-eval", code], env)
  end

  test "the loopback is allowed, and the command's status is passed on" do
    assert listen("{ip, loopback}", "sleep 1") == {"", 0}
    assert shell("echo >/dev/udp/127.0.0.7/9; echo >/dev/udp/::1/9; exit 3") == {"", 3}
  end

  test "a packet for the LAN or for a name server fails it" do
    for {address, port} <- [
          {"192.0.2.7", 9},
          {"233.252.1.32", 9},
          {"2001:db8::7", 9},
          {"127.0.0.53", 53}
        ] do
      assert {printed, 1} = shell("echo >/dev/udp/#{address}/#{port}")
      assert printed =~ "packets were sent to #{address}"
    end
  end

  @tag :tmp_dir
  test "a TCP port that is open to the LAN fails it", %{tmp_dir: folder} do
    # The check notes the ports that it sees in a temporary file.
    until_seen = "timeout 30 sh -c 'until grep -qr :4000 $TMPDIR; do sleep 0.1; done'"

    for family <- ~w(inet inet6) do
      assert {printed, 1} = listen(family, until_seen, [{"TMPDIR", folder}])
      assert printed =~ ~r/open to the LAN:\n.*:4000/
    end
  end
end
