defmodule NativeGossip.Resolve.Vpn do
  @moduledoc false
  # Keeps connections inside a VPN. A node's name may lead into one on purpose, while its heartbeats
  # come over the LAN. If a dial fell back to their address whenever the VPN is late, the connection
  # would stay on the LAN, in plain text.
  #
  # No interface shows that an address belongs to a VPN that isn't up yet. So the rule covers each
  # private address that someone has chosen for a node.

  alias NativeGossip.{Native, Otp}
  alias NativeGossip.Util.Address

  @typedoc "The result of resolving a node's host name."
  @type lookup :: {:ok, :inet.ip_address()} | {:error, term}

  @doc "Removes the addresses from a node's place that may not replace the one of its name."
  @spec confine(Native.place(), host :: String.t(), Address.family(), lookup) :: Native.place()
  def confine(place, host, _family, {:ok, named}),
    do: %{place | addresses: Enum.reject(place.addresses, &keeps?(host, named, &1))}

  def confine(place, host, family, lookup),
    do: if(awaits_name?(host, family, lookup), do: %{place | addresses: []}, else: place)

  @doc "Whether `host` must be dialled at `named`, to which it resolves, and never at `other`."
  @spec keeps?(host :: String.t(), named :: :inet.ip_address(), other :: :inet.ip_address()) ::
          boolean
  def keeps?(host, named, other) do
    # The hosts file comes last, because reading it needs a process of normal priority.
    named != other and Address.private?(named) and not Address.local?(named) and
      not Address.same_subnet?(named, other) and chosen?(host, Address.family(named))
  end

  # A default short name isn't chosen. It leads wherever the DNS and the search domains happen to
  # put it, such as to a VPN that is only meant for logins.
  defp chosen?(host, family),
    do: String.contains?(host, [".", ":"]) or Otp.in_hosts_file(host, family) != []

  @doc "Whether a lookup has no answer yet, but the name may well lead into a tunnel of this host."
  @spec awaits_name?(host :: String.t(), Address.family(), lookup) :: boolean
  def awaits_name?(host, family, lookup) do
    lookup == {:error, :timeout} and String.contains?(host, ".") and
      Enum.any?(Address.interfaces(family), &tunnel?/1)
  end

  defp tunnel?(interface),
    do: :pointtopoint in interface.flags and Address.private?(interface.address)
end
