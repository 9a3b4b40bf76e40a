defmodule NativeGossip.Test.Loopback do
  @moduledoc "What differs between the loopback of Linux and that of other systems."

  @doc "`lo` on Linux, and `lo0` on macOS."
  @spec name :: String.t()
  def name do
    interfaces = NativeGossip.Util.Address.interfaces(:inet)
    Enum.find(interfaces, &(&1.address == {127, 0, 0, 1})).name
  end

  @doc """
  The interface that a packet is reported to have come by. The portable sockets don't know it.
  """
  @spec reported :: String.t() | nil
  def reported, do: if(NativeGossip.Test.Requirement.linux_sockets() == nil, do: name())
end
