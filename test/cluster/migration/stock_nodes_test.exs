defmodule NativeGossip.Cluster.Migration.StockNodesTest do
  @moduledoc """
  The real stock strategy reads our packets, and we read its.
  """
  use NativeGossip.Test.LanCase,
    skip: NativeGossip.Test.Requirement.real_libcluster()

  alias NativeGossip.Dev.{Await, Lan, Mesh}

  for {form, {their_config, our_config}} <- [
        plain: {[], []},
        signed: {[], [secret: "a secret", seal: false]},
        sealed: {[secret: "a secret"], [secret: "a secret"]}
      ] do
    test "stock nodes and ours form a mesh and read each other's heartbeats, #{form}",
         %{network: network} do
      beams = Lan.beams(network, 1..4, connect_all: false)
      {stock, ours} = Enum.split(beams, 2)

      Enum.each(beams, &Lan.debug/1)
      Enum.each(stock, &Lan.join(&1, unquote(their_config), Lan.stock()))
      Enum.each(ours, &Lan.join(&1, unquote(our_config)))

      Mesh.await(beams)

      for hearer <- beams, sender <- beams, hearer != sender do
        Await.until(
          "#{hearer.name} has read a heartbeat of #{sender.name}",
          fn -> Lan.logged(hearer, sender.name) end,
          &(&1 > 0)
        )
      end
    end
  end
end
