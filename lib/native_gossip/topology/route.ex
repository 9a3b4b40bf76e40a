defmodule NativeGossip.Topology.Route do
  @moduledoc false
  # Decides where a node is dialled, and in which order. `Dialler` carries that out.

  alias NativeGossip.Native
  alias NativeGossip.Options.Address

  @typedoc """
    * `:erlang`: the address of the name, and the port that epmd has there
    * `:heartbeats`: the `candidates/3` of the node's last heartbeat
    * `:peers`: where connected nodes know it to be
  """
  @type way :: :erlang | :heartbeats | :peers

  @type candidate :: {:inet.ip_address(), :inet.port_number() | :epmd}

  @doc "The ways to a heard node. Once it is gone, another node may have its port, and a new one its name."
  @spec ways(Native.place()) :: [way, ...]
  def ways(%{gone: false}), do: [:heartbeats, :erlang]
  def ways(%{gone: true}), do: [:erlang, :heartbeats, :peers]

  @doc """
  The address of the name comes first, since it may lead into a VPN on purpose. The addresses that the node has proved
  follow. `named` is nil if the name doesn't resolve.
  """
  @spec candidates(named :: :inet.ip_address() | nil, Native.place(), Address.family()) :: [
          candidate
        ]
  def candidates(named, place, family) do
    port = if place.port == 0, do: :epmd, else: place.port
    proven = Enum.filter(place.addresses, &(Address.family(&1) == family))
    for address <- Enum.uniq(List.wrap(named) ++ proven), do: {address, port}
  end

  @doc """
  Moves the candidate that accepted the last dial to the end, if that dial failed all the same. The name may lead to a
  stranger. A peer that was merely down accepts nothing, so it doesn't change the order.
  """
  @spec demote([candidate], accepted :: :inet.ip_address() | nil, Native.place()) :: [candidate]
  def demote(candidates, accepted, %{unreachable: true}) do
    Enum.sort_by(candidates, fn {address, _port} -> address == accepted end)
  end

  def demote(candidates, _accepted, %{unreachable: false}), do: candidates

  @doc "Whether heartbeats come from this address."
  @spec heard_at?(Native.place() | nil, :inet.ip_address() | nil) :: boolean
  def heard_at?(nil, _address), do: false
  def heard_at?(_place, nil), do: false
  def heard_at?(place, address), do: address == place.source or address in place.addresses
end
