defmodule NativeGossip.Probe.StrategyTest do
  use NativeGossip.Test.Judge

  alias NativeGossip.Dev.Await
  alias NativeGossip.Test.ReferencePeer

  @misspelt [connect: {:net_kernel, :connect, []}]

  test "nothing is probed with `probe: false`, or with a custom connect", %{port: port} do
    for {options, spec} <- [{[probe: false], @misspelt}, {[], []}] do
      assert :sys.get_state(start(port, options, spec)).prober == nil
      stop()
    end
  end

  test "a connect that crashes is the cause, and discovery survives the prober", context do
    strategy = start(context.port, [], @misspelt)

    peers = fn ->
      send_packet(context, ReferencePeer.encode(:"foe@127.0.0.9", secret()))
      NativeGossip.peers(strategy)
    end

    Await.until("the cause is known", peers, &match?([%{cause: :connect_crashed}], &1))
    Process.exit(:sys.get_state(strategy).prober, :kill)
    Await.until("the strategy has noticed", fn -> :sys.get_state(strategy).prober end, &is_nil/1)
    assert [%{cause: nil, unreachable: true}] = peers.()
  end
end
