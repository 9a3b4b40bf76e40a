defmodule NativeGossip.Dev.LoopbackOnlyTest do
  @moduledoc "The check with which CI keeps the tests off the network."
  use ExUnit.Case, async: true

  @moduletag :linux
  @moduletag skip: NativeGossip.Test.Requirement.netns()

  defp check(command),
    do: System.cmd(Path.expand("bin/loopback-only"), command, stderr_to_stdout: true)

  defp shell(script), do: check(["bash", "-c", script])

  # The port stays open for ten of the check's samples.
  defp listen(options) do
    code = "{ok, _} = gen_tcp:listen(4000, [#{options}]), timer:sleep(1000), halt()."
    check(["erl", "-noshell", "-eval", code])
  end

  test "the loopback is allowed, and the command's status is passed on" do
    assert listen("{ip, loopback}") == {"", 0}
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

  test "a TCP port that is open to the LAN fails it" do
    for family <- ~w(inet inet6) do
      assert {printed, 1} = listen(family)
      assert printed =~ ~r/open to the LAN:\n.*:4000/
    end
  end
end
