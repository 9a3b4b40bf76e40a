defmodule NativeGossip.Cluster.Interfaces.ReplacedInterfaceTest do
  @moduledoc """
  The kernel forgets memberships with an interface, and sends
  by the one that is made in its place.
  """
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Lan, Mesh}
  alias NativeGossip.Dev.Network.Interface

  for {what, address} <- [
        {"its address", true},
        {"another address", "10.77.0.22"}
      ] do
    test "heartbeats pass both ways after an interface is recreated with #{what}",
         %{network: network} do
      {host, [witness, struck] = beams} = pair(network)

      # No other heartbeat of the struck node is due in this test than those that the new
      # interface brings forward.
      Lan.join(witness, heartbeat_interval: 500)
      Lan.join(struck, heartbeat_interval: 3_600_000)
      Mesh.await(beams)

      Interface.unplug(host)
      Lan.disconnect(beams)
      %{sent: sent} = Lan.counters(witness)
      away = sent + 10
      Await.until("it has been away", fn -> Lan.counters(witness) end, &(&1.sent >= away))
      before = accepted(beams)

      Interface.plug(host, 0, address: unquote(address))

      both? = fn now -> Enum.all?(Enum.zip_with(now, before, &>/2)) end
      Await.until("they hear each other", fn -> accepted(beams) end, both?)
      Mesh.await(beams)
    end
  end

  # The second one is called by an address that is not that of its interface.
  defp pair(network) do
    [near, far] = Enum.map(1..2, &Lan.host(network, &1))
    far = Interface.with_steady_address(far, [near])
    {far, [Lan.beam(near), Lan.beam(far)]}
  end

  defp accepted(beams), do: Enum.map(beams, &Lan.counters(&1).accepted)
end
