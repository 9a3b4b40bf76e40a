defmodule NativeGossip.Resolve.Vpn do
  @moduledoc false
  # Keeps connections inside a VPN. A node's name may lead into one on purpose, while its
  # heartbeats come over the LAN. If a dial fell back to their address whenever the VPN is late,
  # the connection would stay on the LAN, in plain text.
  #
  # No interface shows that an address belongs to a VPN that isn't up yet. So the rule covers each
  # private address that someone has chosen for a node.

  alias NativeGossip.Otp
  alias NativeGossip.Util.{Address, Deadline, NodeName}

  @typedoc "The result of resolving a node's host name."
  @type lookup :: {:ok, :inet.ip_address()} | {:error, term}

  # In ms. This node's own name is usually an address, or in the hosts file.
  @own_lookup_timeout 300

  @doc "Those of a node's `addresses` that may be tried, given the lookup of its host name."
  @spec confine([:inet.ip_address()], host :: String.t(), Address.family(), lookup) ::
          [:inet.ip_address()]
  def confine(addresses, host, family, {:ok, named}) do
    {near, far} = Enum.split_with(addresses, &may_replace?(named, &1))

    # The hosts file comes late, because reading it needs a process of normal priority. A default
    # short name from the DNS isn't chosen. It leads wherever the search domains happen to put it,
    # such as to a VPN that is only meant for logins.
    cond do
      far == [] -> addresses
      Address.parse(host) == :error and Otp.HostsFile.addresses(host, family) != [] -> near
      NodeName.long?(host) -> near ++ on_own_network(far, family)
      true -> addresses
    end
  end

  def confine(addresses, host, family, lookup),
    do: if(awaits_name?(host, family, lookup), do: [], else: addresses)

  defp may_replace?(named, other) do
    named == other or not Address.private?(named) or Address.local?(named) or
      Address.same_subnet?(named, other)
  end

  # If this node's own name leads to the network of an address, peers dial it over that network,
  # so the cluster isn't in a VPN. The peer's name then has a stale record, or it is behind NAT.
  defp on_own_network(addresses, family) do
    look_up = fn -> :inet.getaddr(~c"#{NodeName.host(node())}", family) end

    case Deadline.within(@own_lookup_timeout, look_up) do
      {:ok, own} -> Enum.filter(addresses, &(Address.source_for(&1) == own))
      {:error, _reason} -> []
    end
  end

  @doc """
  Whether a lookup has no answer yet, but the name may well lead into a tunnel of this host.
  """
  @spec awaits_name?(host :: String.t(), Address.family(), lookup) :: boolean
  def awaits_name?(host, family, lookup) do
    lookup == {:error, :timeout} and NodeName.long?(host) and
      Enum.any?(Address.interfaces(family), &tunnel?/1)
  end

  defp tunnel?(interface),
    do: :pointtopoint in interface.flags and Address.private?(interface.address)

  @doc """
  Waits for the lookup of a name. Erlang also returns `:nxdomain` if no name server answers, as
  when that is inside the VPN. Here, that is `:timeout`.
  """
  @spec await_name(host :: String.t(), Address.family(), timeout) :: lookup
  def await_name(host, family, timeout) do
    Deadline.within(timeout, fn ->
      unknown? = Task.async(Otp, :unknown_host?, [host, family])

      with {:error, _reason} <- :inet.getaddr(~c"#{host}", family),
           do: {:error, if(Task.await(unknown?, :infinity), do: :nxdomain, else: :timeout)}
    end)
  end
end
