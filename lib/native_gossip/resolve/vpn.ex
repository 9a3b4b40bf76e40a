defmodule NativeGossip.Resolve.Vpn do
  @moduledoc false
  # Keeps connections inside a VPN. A node's name may lead into one on purpose, while its
  # heartbeats come over the LAN. If a dial fell back to their address whenever the VPN is late,
  # the connection would stay on the LAN, in plain text.
  #
  # A host can't tell a late VPN from a broken DNS. So a long name is only bypassed on the network
  # to which this node's own name leads, which shows that the cluster is meant to use it.

  alias NativeGossip.Otp.HostsFile
  alias NativeGossip.Topology.Seeds.Dns
  alias NativeGossip.Util.{Address, Deadline, NodeName}

  @typedoc "The result of resolving a node's host name."
  @type lookup :: {:ok, :inet.ip_address()} | {:error, term}

  @typedoc "The host in the peer's name, the family of the carrier, and the node that dials."
  @type dial :: %{host: String.t(), family: Address.family(), ours: node}

  @doc "Those of a peer's `addresses` that may be tried. The timeout is for this node's name."
  @spec confine([:inet.ip_address()], dial, lookup, timeout) :: [:inet.ip_address()]
  def confine(addresses, dial, {:ok, named}, timeout) do
    {near, far} = Enum.split_with(addresses, &may_replace?(named, &1))

    cond do
      far == [] -> addresses
      in_hosts_file?(dial) -> near
      short?(dial.host) -> addresses
      true -> near ++ on_own_network(far, dial, timeout)
    end
  end

  def confine(addresses, dial, {:error, _reason}, timeout) do
    if short?(dial.host), do: addresses, else: on_own_network(addresses, dial, timeout)
  end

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

  # An address of this host needs no lookup, since nothing leaves the host.
  defp on_own_network(addresses, dial, timeout) do
    {here, remote} = Enum.split_with(addresses, &Address.local?/1)
    own = if remote == [], do: [], else: own_addresses(dial, timeout)
    here ++ Enum.filter(remote, &among?(Address.source_for(&1), own))
  end

  defp among?(nil, _own), do: false

  defp among?(source, own),
    do: Enum.any?(own, &(&1 == source or Address.same_subnet?(&1, source)))

  # Where this node's name leads. The DNS comes last, because it may be down.
  defp own_addresses(%{ours: ours, family: family}, timeout) do
    host = NodeName.host(ours)
    listed = HostsFile.addresses(host, family)

    with [] <- Enum.reject(listed, &Address.loopback?/1) do
      case Deadline.within(timeout, fn -> ask_dns(host, family, listed) end) do
        {:ok, addresses} -> addresses
        {:error, _reason} -> []
      end
    end
  end

  # Debian lists the host's name at the loopback. That says nothing, but the resolver stops there.
  defp ask_dns(host, family, []), do: :inet.getaddrs(~c"#{host}", family)
  defp ask_dns(host, family, _loopback), do: {:ok, Dns.from_name_server(host, family)}
end
