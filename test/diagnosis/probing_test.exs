defmodule NativeGossip.Diagnosis.ProbingTest do
  use NativeGossip.Test.Judge

  alias NativeGossip.Dev.Await
  alias NativeGossip.Test.{ReferencePeer, Topology}

  @misspelt [connect: {:net_kernel, :connect, []}]

  test "nothing is probed with `probe: false`, or with a custom connect", %{port: port} do
    for {options, spec} <- [{[probe: false], @misspelt}, {[], []}] do
      assert Topology.part(start(port, options, spec), NativeGossip.Diagnosis.Prober) == nil
      stop()
    end
  end

  test "a connect that crashes is the cause", context do
    strategy = start(context.port, [], @misspelt)

    peers = fn ->
      send_packet(context, ReferencePeer.encode(:"foe@127.0.0.9", secret()))
      NativeGossip.peers(strategy)
    end

    Await.until("the cause is known", peers, &match?([%{cause: :connect_crashed}], &1))
  end
end
