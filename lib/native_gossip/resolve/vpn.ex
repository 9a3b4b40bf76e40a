defmodule NativeGossip.Resolve.Vpn do
  @moduledoc false
  # Keeps connections inside a VPN. A node's name may lead into one on purpose, while its
  # heartbeats come over the LAN. If a dial fell back to their address whenever the VPN is late,
  # the connection would stay on the LAN, in plain text.
  #
  # A host can't tell a late VPN from a broken DNS. So a long name is only bypassed on the network
  # to which this node's own name leads, which shows that the cluster is meant to use it.

  alias NativeGossip.Otp.HostsFile
  alias NativeGossip.Resolve.OwnName
  alias NativeGossip.Util.{Address, NodeName}

  @typedoc "The result of resolving a node's host name."
  @type lookup :: {:ok, :inet.ip_address()} | {:error, term}

  @typedoc "The host in the peer's name, the family of the carrier, and the node that dials."
  @type dial :: %{host: String.t(), family: Address.family(), ours: node}

  @doc "Whether a peer may be tried at an address. The timeout is for this node's own name."
  @spec allows?(:inet.ip_address(), dial, lookup, timeout) :: boolean
  def allows?(address, dial, {:ok, named}, timeout) do
    cond do
      may_replace?(named, address) -> true
      in_hosts_file?(dial) -> false
      true -> short?(dial.host) or on_own_network?(address, dial, timeout)
    end
  end

  def allows?(address, dial, {:error, _reason}, timeout),
    do: short?(dial.host) or Address.local?(address) or on_own_network?(address, dial, timeout)

  defp may_replace?(named, other) do
    named == other or not Address.private?(named) or Address.local?(named) or
      Address.local?(other) or Address.same_subnet?(named, other)
  end

  defp in_hosts_file?(%{host: host, family: family}),
    do: Address.parse(host) == :error and HostsFile.addresses(host, family) != []

  # A default short name leads wherever the search domains happen to put it, such as to a VPN that
  # is only meant for logins. A name like `kitchen.local` is on the LAN by definition.
  defp short?(host) do
    labels = host |> String.downcase(:ascii) |> String.split(".")
    not NodeName.long?(host) or match?([_host, "local"], labels)
  end

  defp on_own_network?(address, dial, timeout) do
    source = Address.source_for(address)
    own = if source, do: OwnName.addresses(dial.ours, dial.family, timeout), else: []
    Enum.any?(own, &(&1 == source or Address.same_subnet?(&1, source)))
  end
end
