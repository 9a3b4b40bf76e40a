defmodule NativeGossip.Doctor.Probes do
  @moduledoc false
  # Probes the peers that the doctor has heard.

  alias NativeGossip.{Native, Otp, Peer}
  alias NativeGossip.Diagnosis.Prober
  alias NativeGossip.Topology.Distribution
  alias NativeGossip.Util.{Address, NodeName}

  # Each probed name becomes an atom, so there is a limit. A few nodes of a large cluster show
  # what is wrong with all.
  @max_probes 16

  @doc """
  Adds the `probes` to the facts of an `Examination`, and moves consoles from its `nodes` to its
  `consoles`. `places` has the addresses and the port in each peer's heartbeats.
  """
  @spec run(facts, places :: %{String.t() => Native.place() | nil}) :: facts when facts: map
  def run(facts, places) do
    peers = choose(facts)
    results = with_likeliest_flags(peers, facts, &probe_all(peers, facts, places, &1))

    {consoles, others} =
      peers
      |> Enum.zip(results)
      |> Enum.split_with(fn {peer, result} -> console?(peer, result, places[peer.name]) end)

    consoles = for {peer, _result} <- consoles, do: peer.name
    nodes = Enum.reject(facts.nodes, &(&1.name in consoles))
    probes = for {_peer, result} <- others, do: result
    %{facts | nodes: nodes, consoles: consoles, probes: probes}
  end

  @doc """
  The peers to probe. Failing ones come first, and then hidden ones, because only a probe can show
  that such a peer is a console.
  """
  @spec choose(facts :: map) :: [Peer.t()]
  def choose(facts) do
    facts.nodes
    |> Enum.reject(&(&1.name == "#{node()}" or &1.state == :leaving))
    |> Enum.sort_by(&{Map.has_key?(facts.failing, &1.name), &1.hidden}, :desc)
    |> Enum.take(@max_probes)
  end

  # If this VM isn't a node, the probe has no distribution settings to copy. It gets a made-up
  # name for the handshake, and the IP family in which more of the nodes answer. That needn't be
  # the family of their heartbeats.
  defp with_likeliest_flags(peers, facts, probe_all) do
    if Node.alive?() do
      probe_all.([])
    else
      {family, transport} = Distribution.carrier()
      ours = :"native_gossip_doctor@#{own_host(facts.nodes)}"
      over = &probe_all.(ours: ours, carrier: {&1, transport})

      cond do
        Enum.all?(peers, &ipv6_name?/1) -> over.(:inet6)
        Enum.any?(peers, &ipv6_name?/1) -> probe_mixed_names(peers, over)
        true -> or_other_family(over.(family), family, over)
      end
    end
  end

  # A line for a node's own host name doesn't count as a peer's (see `Resolve.Vpn`). So the doctor
  # takes the host name of the node beside it.
  defp own_host(nodes) do
    case Enum.find(nodes, &(&1.address != nil and Address.local?(&1.address))) do
      nil -> :net_adm.localhost()
      beside -> NodeName.host(beside.name)
    end
  end

  # A node that is named by an IPv6 address is dialled over IPv6, even if it answers over IPv4.
  defp ipv6_name?(peer), do: String.contains?(NodeName.host(peer.name), ":")

  # A name with an IPv6 address must answer over IPv6. If it does, it is judged like the other
  # names, so it can still get `:family` in a cluster that uses IPv4.
  defp probe_mixed_names(peers, over) do
    over_ipv6 = over.(:inet6)
    likeliest = or_other_family(over_ipv6, :inet6, over)

    for {peer, ipv6, likelier} <- Enum.zip([peers, over_ipv6, likeliest]) do
      if ipv6_name?(peer) and not answered?(ipv6), do: ipv6, else: likelier
    end
  end

  defp or_other_family(results, family, over) do
    if Enum.all?(results, &answered?/1),
      do: results,
      else: Enum.max_by([results, over.(Address.other_family(family))], &score/1)
  end

  # If as many nodes answer in both families, the one wins in which more have an address.
  defp score(results),
    do: {Enum.count(results, &answered?/1), Enum.count(results, &(&1.facts.address != nil))}

  defp answered?(result), do: result.cause in [:reachable, :tls_there]

  defp probe_all(peers, facts, places, flags) do
    peers
    |> Task.async_stream(&probe(&1, facts, places[&1.name], flags),
      max_concurrency: @max_probes,
      timeout: :infinity
    )
    |> Enum.map(fn {:ok, result} -> result end)
  end

  # `connected: []` makes the probe test connected peers too. A connection that the peer opened
  # doesn't prove that this host can reach the peer.
  defp probe(peer, facts, place, flags) do
    outside = [connected: []] ++ as_configured(facts, place) ++ flags
    run = fn -> Prober.probe(peer, facts.failing[peer.name][:problem], outside: outside) end

    # All probes from one host have the same name, so a node closes one of two that come at once.
    with %{cause: :closed} <- run.(), do: run.()
  end

  # In a running topology, the probe finds these out itself, as a dial would.
  defp as_configured(%{status: %{node: nil}, setup: %{resolve?: true}} = facts, place),
    do: [heard: place, any_network?: facts.any_network?]

  defp as_configured(_facts, _place), do: []

  # A console that has started the application sends heartbeats, but rightly listens on no port.
  # Unsigned heartbeats never name a port, and epmd may be out of reach. So a console has to show
  # two of three signs: its connection is hidden, its signed heartbeats name no port, or epmd
  # doesn't know its name.
  defp console?(peer, result, %{port: 0}) do
    signed? = peer.heartbeat_form in [:sealed, :signed]
    unregistered? = result.cause == :name_unregistered

    cond do
      not peer.hidden -> signed? and unregistered?
      # To a hidden node, all peers look hidden.
      Otp.hidden?() -> false
      signed? -> not answered?(result)
      true -> unregistered?
    end
  end

  defp console?(_peer, _result, _place), do: false
end
