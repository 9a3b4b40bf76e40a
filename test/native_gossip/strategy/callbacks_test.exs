defmodule NativeGossip.Strategy.CallbacksTest do
  @moduledoc """
  Outside a release, a module is only loaded when it is called. libcluster checks a callback
  before that.
  """
  use ExUnit.Case, async: true

  alias NativeGossip.Dev.{Await, Beam, FreePort, Inside}
  alias NativeGossip.Test.ReferencePeer

  @moduletag :tmp_dir

  @callbacks """
  defmodule OwnConnect do
    def call(node), do: :persistent_term.put(:connected, node) == :ok
  end

  defmodule OwnList do
    def call, do: []
  end
  """

  test "a connect and a list_nodes work if their modules aren't loaded yet", %{tmp_dir: folder} do
    for {module, binary} <- Code.compile_string(@callbacks) do
      File.write!(Path.join(folder, "#{module}.beam"), binary)
    end

    beam = Beam.start_link(args: ["-pa", folder])
    port = FreePort.udp()
    callbacks = [connect: {OwnConnect, :call, []}, list_nodes: {OwnList, :call, []}]
    spec = NativeGossip.Test.Topology.spec(port, [], callbacks)
    :ok = Beam.call(beam, Inside, :become, [:"n@127.0.0.1"])
    :ok = Beam.call(beam, Inside, :start_cluster, [[lan: spec]])
    {:ok, peer} = ReferencePeer.start_link(port: port)

    connected = fn ->
      ReferencePeer.heartbeat(peer, :"peer@127.0.0.1")
      Beam.call(beam, :persistent_term, :get, [:connected, nil])
    end

    assert Await.until("connect was called", connected, & &1) == :"peer@127.0.0.1"
  end
end
