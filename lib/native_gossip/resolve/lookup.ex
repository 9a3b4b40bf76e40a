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
  Completes a `quick/1` lookup that has timed out. The hosts file stands in for the resolver,
  which is also slow on an overloaded node. Otherwise the name is awaited for up to `patience`,
  but only if the place has addresses, and none of them may be tried without it.
  """
  @spec complete(Vpn.lookup(), target, Native.place(), patience :: timeout) :: Vpn.lookup()
  def complete({:error, :timeout} = slow, target, place, patience) do
    case HostsFile.addresses(List.to_string(target.host), target.family) do
      [address | _others] ->
        {:ok, address}

      [] ->
        others = candidates(target, place, slow)
        blocked? = others != [] and not Enum.any?(others, &allows?(target, &1, slow, patience))
        if blocked?, do: resolve(target, patience), else: slow
    end
  end

  def complete(lookup, _target, _place, _patience), do: lookup

  @doc "The candidates in order, whether or not they may be tried."
  @spec candidates(target, Native.place(), Vpn.lookup()) :: [Route.candidate()]
  def candidates(target, place, {:ok, named}), do: Route.candidates(named, place, target.family)

  def candidates(target, place, {:error, _reason}),
    do: Route.candidates(nil, place, target.family)

  @doc """
  Whether a candidate may be tried. That can depend on this node's own name, which is awaited for
  up to `patience`, unless the peer's name may still come.
  """
  @spec allows?(target, Route.candidate(), Vpn.lookup(), patience :: timeout) :: boolean
  def allows?(target, {address, _port}, lookup, patience) do
    dial = %{host: List.to_string(target.host), family: target.family, ours: target.ours}
    timeout = if lookup == {:error, :timeout}, do: @quick_timeout, else: patience
    Vpn.allows?(address, dial, lookup, timeout)
  end
end
