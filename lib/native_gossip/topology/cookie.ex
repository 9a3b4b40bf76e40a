defmodule NativeGossip.Topology.Cookie do
  @moduledoc false
  # Keeps a cookie that Erlang has generated from strangers.
  #
  # Such a cookie has twenty letters, but only about 27 bits of entropy (auth.erl). A node that
  # dials sends a digest of its cookie. So anyone who can forge a heartbeat can get that digest,
  # and then find the cookie by brute force offline. Without a secret, any host can forge one, so
  # the cookie is then *withheld* from other hosts: they aren't dialled.

  alias NativeGossip.{Native, Otp}
  alias NativeGossip.Otp.HostsFile
  alias NativeGossip.Topology.{Directory, Distribution, Entry}
  alias NativeGossip.Util.{Address, NodeName}

  @doc "Whether this topology must not dial the node."
  @spec withheld?(Entry.t(), node | String.t()) :: boolean
  def withheld?(entry, node) do
    guards?(entry) and generated?(cookie_for(node)) and not this_host?(NodeName.host(node))
  end

  @doc """
  Whether the node is heard, but only by topologies that must not dial it. That is harmless, and
  so false, if the node has connected from this host.
  """
  @spec withheld_by_all?(node | String.t()) :: boolean
  def withheld_by_all?(node) do
    hearing = Enum.filter(Directory.all(), &Native.place(&1.native, "#{node}"))
    hearing != [] and Enum.all?(hearing, &withheld?(&1, node)) and not connected_here?(node)
  end

  defp connected_here?(name) do
    node = NodeName.existing_atom(name)
    address = node in Node.list(:connected) && Distribution.remote_address(node)
    is_tuple(address) and Address.local?(address)
  end

  @doc """
  Whether the topology doesn't dial the node, and no other one does that instead, as while a
  secret is being added.
  """
  @spec keeps_out?(Entry.t(), node | String.t()) :: boolean
  def keeps_out?(entry, node), do: withheld?(entry, node) and withheld_by_all?(node)

  @doc "Whether this node's cookie looks generated, and the topology still sends it to any host."
  @spec weak_and_sent?(Entry.t()) :: boolean
  def weak_and_sent?(entry) do
    cookie = :erlang.get_cookie()
    looks_generated?(cookie) and not (guards?(entry) and generated?(cookie))
  end

  @doc """
  Whether the VM got `-setcookie` several times. Erlang then ignores them all, even if they are
  equal or one lacks its value, and takes the generated cookie.
  """
  @spec flags_cancel?() :: boolean
  def flags_cancel?, do: length(own_flags(flags())) > 1

  defp guards?(entry),
    do: entry.heartbeat_form == :plain and Entry.builtin_connect?(entry.cluster)

  # A cookie that the user has passed is meant for a cluster, wherever it once came from.
  defp generated?(cookie), do: looks_generated?(cookie) and not passed?(cookie, flags())

  defp looks_generated?(cookie), do: Atom.to_string(cookie) =~ ~r/\A[A-Z]{20}\z/

  defp passed?(cookie, flags) do
    match?([[_cookie]], own_flags(flags)) or Enum.any?(flags, &(Atom.to_charlist(cookie) in &1))
  end

  # The flag has another form, `-setcookie NODE COOKIE`, which only applies to one peer.
  defp own_flags(flags), do: Enum.filter(flags, &(length(&1) <= 1))

  defp flags do
    case :init.get_argument(:setcookie) do
      {:ok, flags} -> flags
      :error -> []
    end
  end

  # The process that has the cookies ends when the distribution stops.
  defp cookie_for(name) do
    Otp.or_else(:nocookie, fn -> :erlang.get_cookie(NodeName.existing_atom(name) || node()) end)
  end

  # A stranger may control the DNS records of the name that it announces, so this asks no DNS.
  defp this_host?(host) do
    {:ok, short_name} = :inet.gethostname()
    own_names = ["localhost", short_name, :net_adm.localhost(), NodeName.host(node())]

    String.downcase(host) in Enum.map(own_names, &String.downcase("#{&1}")) or
      only_local?(HostsFile.addresses(host, elem(Distribution.carrier(), 0)))
  end

  defp only_local?(addresses), do: addresses != [] and Enum.all?(addresses, &Address.local?/1)
end
