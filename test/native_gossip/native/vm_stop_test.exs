defmodule NativeGossip.Native.VmStopTest do
  use ExUnit.Case, async: true

  @moduletag :slow

  alias NativeGossip.Dev.{Beam, FreePort, OsProcess}
  alias NativeGossip.Test.Faults.Stopping

  for {way, status} <- ["System.stop": 7, ":init.stop": 0, SIGTERM: 0, "System.halt": 7] do
    test "#{way} ends the VM with status #{status} while the loop is inside its NIF" do
      vm = Beam.open(Stopping, env: [{"GOSSIP_PORT", "#{FreePort.udp()}"}])
      assert_receive {^vm, {:data, "ready\n"}}
      {:os_pid, os_pid} = Port.info(vm, :os_pid)
      on_exit(fn -> OsProcess.kill(os_pid) end)

      Port.command(vm, "#{unquote(way)}\n")
      if unquote(way == :SIGTERM), do: OsProcess.terminate(os_pid)
      assert_receive {^vm, {:exit_status, unquote(status)}}
    end
  end
end
