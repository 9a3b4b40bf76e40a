defmodule NativeGossip.Resolve.Route do
  @moduledoc false
  # Decides where a node is dialled, and in which order. `Dialler` carries that out.

  alias NativeGossip.Native
  alias NativeGossip.Util.Address

  @typedoc """
  A *way* is one method of finding a node's address and port.

    * `:erlang`: the address of the name, and the port that epmd has there
    * `:heartbeats`: the `candidates/3` of the node's last heartbeat
    * `:peers`: the addresses and the port that connected nodes have for it
  """
  @type way :: :erlang | :heartbeats | :peers

  @typedoc """
  An address to try, with its port, or with `:epmd` if the epmd at that address has to be asked.
  """
  @type candidate :: {:inet.ip_address(), :inet.port_number() | :epmd}

  @doc """
  The ways to a node whose heartbeats have arrived, in order. Once it is gone, another node may
  have its port, and a new one its name. So its heartbeats no longer come first.
  """
  @spec ways(Native.place()) :: [way, ...]
  def ways(%{gone: false}), do: [:heartbeats, :erlang]
  def ways(%{gone: true}), do: [:erlang, :heartbeats, :peers]

  @doc """
  The candidates in order. `named` is the address that the node's host name resolves to, or nil.
  It comes first, since it may be inside a VPN on purpose. The addresses that the node's signed
  heartbeats have proved follow.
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
  The endpoint, if there is nothing to choose from: the heartbeats prove one address, and the
  `lookup` of the name leads there or nowhere. A check would only double the TCP connections.
  After a failed dial, the name's epmd may know a better port.
  """
  @spec sure(lookup :: {:ok | :error, term}, Native.place(), Address.family()) ::
          {:ok, candidate} | :unsure
  def sure(_lookup, place, _family) when place.gone or place.port == 0, do: :unsure

  def sure(lookup, place, family) do
    case {lookup, candidates(nil, place, family)} do
      {{:error, :nxdomain}, [only]} -> {:ok, only}
      {{:ok, address}, [{address, _port} = only]} when not place.unreachable -> {:ok, only}
      _several_or_doubtful -> :unsure
    end
  end

  @doc """
  Moves a candidate to the end if it accepted the TCP connection of the last dial, and that dial
  still failed: the name may resolve to the wrong host. A peer that was merely down accepts no
  connection, so the order stays.
  """
  @spec demote([candidate], accepted :: :inet.ip_address() | nil, Native.place()) :: [candidate]
  def demote(candidates, accepted, %{unreachable: true}) do
    Enum.sort_by(candidates, fn {address, _port} -> address == accepted end)
  end

  def demote(candidates, _accepted, %{unreachable: false}), do: candidates
end
