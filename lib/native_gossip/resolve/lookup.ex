defmodule NativeGossip.Resolve.Lookup do
  @moduledoc false
  # Resolves a peer's host name for a dial, and decides how long to wait for it. The result says
  # which addresses of the peer's heartbeats may be tried too (see `Vpn`).

  alias NativeGossip.Native
  alias NativeGossip.Otp.HostsFile
  alias NativeGossip.Resolve.{Route, Vpn}
  alias NativeGossip.Util.{Address, Deadline}

  @typedoc """
  The peer `name@host`, the family of the carrier, and the node that dials. For a doctor, that is
  the node beside it.
  """
  @type target :: %{name: charlist, host: charlist, family: Address.family(), ours: node}

  # In ms. How long a dial waits for a name before it goes on without it, as when the name server
  # is down.
  @quick_timeout 300

  @spec quick(target) :: Vpn.lookup()
  def quick(target), do: resolve(target, @quick_timeout)

  @spec resolve(target, timeout) :: Vpn.lookup()
  def resolve(target, timeout) do
    # Erlang would pass even an address to the resolver of the OS.
    with {:error, _a_name} <- parse(target) do
      Deadline.within(timeout, fn -> :inet.getaddr(target.host, target.family) end)
    end
  end

  defp parse(%{family: :inet, host: host}), do: :inet.parse_ipv4strict_address(host)
  defp parse(%{family: :inet6, host: host}), do: :inet.parse_ipv6strict_address(host)

  @doc """
  The candidates that may be tried after a `quick/1` lookup. A slow name is only awaited if there
  are none, for up to `patience`. So this also returns the lookup's latest result.
  """
  @spec candidates(target, Native.place(), Vpn.lookup(), patience :: timeout) ::
          {Vpn.lookup(), [Route.candidate()]}
  def candidates(target, place, {:error, :timeout}, patience) do
    lookup = from_hosts_file(target)
    candidates = allowed(target, place, lookup)

    if candidates == [] and proven(target, place) != [],
      do: answered(target, place, resolve(target, patience), patience),
      else: {lookup, candidates}
  end

  def candidates(target, place, lookup, patience), do: answered(target, place, lookup, patience)

  # The resolver is also slow on an overloaded node, or while dead names occupy its workers.
  defp from_hosts_file(target) do
    case HostsFile.addresses(List.to_string(target.host), target.family) do
      [address | _others] -> {:ok, address}
      [] -> {:error, :timeout}
    end
  end

  # If the peer's name doesn't exist, only this node's own name can still allow an address.
  defp answered(target, place, {:error, :nxdomain} = lookup, patience),
    do: {lookup, allowed(target, place, lookup, patience)}

  defp answered(target, place, lookup, _patience), do: {lookup, allowed(target, place, lookup)}

  @doc "The candidates that `Vpn` allows. The timeout is for the lookup of this node's own name."
  @spec allowed(target, Native.place(), Vpn.lookup(), timeout) :: [Route.candidate()]
  def allowed(target, place, lookup, timeout \\ @quick_timeout) do
    dial = %{host: List.to_string(target.host), family: target.family, ours: target.ours}
    addresses = Vpn.confine(proven(target, place), dial, lookup, timeout)
    Route.candidates(address_or_nil(lookup), %{place | addresses: addresses}, target.family)
  end

  @doc "The addresses in a place that belong to the carrier's family."
  @spec proven(target, Native.place()) :: [:inet.ip_address()]
  def proven(target, place),
    do: Enum.filter(place.addresses, &(Address.family(&1) == target.family))

  defp address_or_nil({:ok, address}), do: address
  defp address_or_nil({:error, _reason}), do: nil
end
