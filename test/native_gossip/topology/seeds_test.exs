defmodule NativeGossip.Topology.SeedsTest do
  use NativeGossip.Test.StrategyCase

  alias NativeGossip.Topology.{Directory, Seeds}

  test "rounds, which fetch all peers, only begin if a seed is a name", %{port: port} do
    start(port)
    entry = Directory.find!(:lan)
    init = &Seeds.init(put_in(entry.options.seeds, &1))

    init.([{{127, 0, 0, 1}, port}])
    refute_received :round

    init.([{{127, 0, 0, 1}, port}, {"localhost", port}])
    assert_received :round
  end
end
