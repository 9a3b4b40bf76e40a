defmodule NativeGossip.Diagnosis.ProberTest do
  use NativeGossip.Test.StrategyCase

  alias NativeGossip.Dev.Await
  alias NativeGossip.Test.{ReferencePeer, Topology}

  @misspelt [connect: {:net_kernel, :connect, []}]

  test "nothing is probed with `probe: false`", %{port: port} do
    prober = &Topology.part(start(port, probe: &1), NativeGossip.Diagnosis.Prober)
    assert is_pid(prober.(true))
    stop()
    assert prober.(false) == nil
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
