defmodule NativeGossip.Strategy.MocksTest do
  @moduledoc "A topology runs during the application's tests, which may mock Elixir's modules."
  use ExUnit.Case, async: true

  alias NativeGossip.Dev.{Beam, FreePort, Inside, OsProcess}
  alias NativeGossip.Native
  alias NativeGossip.Test.Topology
  alias NativeGossip.Topology.{Directory, Entry, Loop}

  test "the loop outlasts mocks of System and Node" do
    beam = Beam.start_link()
    on_exit(fn -> OsProcess.kill(beam.os_pid) end)

    :ok = Beam.call(beam, Inside, :become, [:"mocked@127.0.0.1"])
    :ok = Beam.call(beam, Inside, :start_cluster, [[lan: Topology.spec(FreePort.udp())]])
    entry = Beam.call(beam, Directory, :find!, [:lan])
    loop = Beam.call(beam, Entry, :process, [entry, :loop])

    for module <- [System, Node], do: mock(beam, module)

    # The loop would otherwise only make this check after 15 s.
    Beam.call(beam, :erlang, :send, [loop, :check_alone])

    assert Beam.call(beam, Loop, :ask, [entry, &Native.peers/1]) == {:ok, []}
  end

  # A mock without `:passthrough` lacks all functions that the test doesn't define.
  defp mock(beam, module) do
    {:ok, ^module, empty} = :compile.forms([{:attribute, 1, :module, module}])
    {:module, ^module} = Beam.call(beam, :code, :load_binary, [module, ~c"mock", empty])
  end
end
