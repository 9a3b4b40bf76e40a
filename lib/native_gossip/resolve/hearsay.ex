defmodule NativeGossip.Resolve.Hearsay do
  @moduledoc false
  # Connected nodes tell each other the addresses and the port of a node. With one common seed,
  # most nodes never get each other's heartbeats, so they have to ask.

  alias NativeGossip.Native
  alias NativeGossip.Topology.{Directory, Distribution}
  alias NativeGossip.Util.{Address, Deadline, NodeName}

  # In ms. Peers are asked one after another, since asking all at once would take N³ messages when
  # N nodes start.
  @peer_head_start 100
  @round_timeout 1_500
  @port_timeout 500

  @doc """
  Asks the connected nodes about a node, and passes each answer to `try_place` until that
  succeeds or halts, as a call of `Deadline.first/3` does.
  """
  @spec ask(node :: String.t(), try_place :: (Native.place() -> term)) :: term
  def ask(node, try_place) do
    questions =
      for peer <- Enum.shuffle(Node.list()), do: fn -> ask_peer(peer, node, try_place) end

    Deadline.first(questions, @peer_head_start, @round_timeout)
  end

  @doc """
  Whether a node has gone away: no connected node hears it or is connected to it. At least one
  must say so, because a stock node or a frozen one can't answer.
  """
  @spec gone?(node :: String.t()) :: boolean
  def gone?(node) do
    denials =
      for peer <- Node.list(), do: fn -> if answer_of(peer, node) == nil, do: {:ok, peer} end

    match?({:error, _unknown}, ask(node, &{:ok, &1})) and
      match?({:ok, _peer}, Deadline.first(denials, @peer_head_start, @round_timeout))
  end

  defp answer_of(peer, node), do: call(peer, NativeGossip.Topology.Hearsay, :tell, [node])

  # A peer may have left while the question waited for its turn. Calling it would then dial it.
  defp call(peer, module, function, arguments) do
    if peer in Node.list(),
      do: :rpc.call(peer, module, function, arguments),
      else: {:badrpc, :nodedown}
  end

  defp ask_peer(peer, node, try_place) do
    case answer_of(peer, node) do
      {addresses, port} when is_list(addresses) -> try_place.(place(peer, addresses, port))
      _unknown_or_without_this_module -> {:error, :unknown}
    end
  end

  # What another node knows may be out of date or out of reach. `gone: true` makes `Dialler` check
  # each address, and give up on it soon.
  defp place(peer, addresses, port) do
    addresses = Enum.flat_map(addresses, &seen_from_here(&1, peer))
    %{addresses: addresses, port: port, source: nil, gone: true, unreachable: false}
  end

  # A loopback address in a peer's answer means that peer's host.
  defp seen_from_here(address, peer) do
    if Address.loopback?(address), do: connection_addresses(peer), else: [address]
  end

  @doc """
  Returns the addresses of a node and its port, which is 0 if it is unknown. Returns nil if the
  node is neither heard nor connected. Other versions read this, so keep its format.
  """
  @spec tell(node :: String.t()) :: {[:inet.ip_address()], :inet.port_number()} | nil
  def tell(name) do
    node = Enum.find(Node.list(), &(Atom.to_string(&1) == name))

    case {heard_by_any_topology(name), connection_addresses(node)} do
      {nil, []} -> nil
      {nil, addresses} -> {addresses, listening_port(node)}
      {place, addresses} -> {Enum.uniq(place.addresses ++ addresses), place.port}
    end
  end

  defp connection_addresses(nil), do: []
  defp connection_addresses(node), do: List.wrap(Distribution.remote_address(node))

  # A topology without `resolve` counts too, because the node that asks does the dialling.
  defp heard_by_any_topology(name) do
    Directory.all()
    |> Enum.map(&Native.place(&1.native, name))
    |> Enum.find(&match?(%{gone: false}, &1))
  end

  # If the node has dialled us, our connection doesn't show its port. So the node asks its own
  # epmd, over its loopback, which works whatever the firewalls between the hosts allow.
  defp listening_port(node) do
    {name, _host} = NodeName.split(node)

    ask = fn ->
      call(node, :erl_epmd, :port_please, [String.to_charlist(name), {127, 0, 0, 1}])
    end

    case Deadline.within(@port_timeout, ask) do
      {:port, port, _version} -> port
      _unknown -> 0
    end
  end
end

defmodule NativeGossip.Topology.Hearsay do
  @moduledoc false
  # Other nodes call `tell/1` under this module name, whatever their version, so the name must not
  # change.

  @spec tell(node :: String.t()) :: {[:inet.ip_address()], :inet.port_number()} | nil
  def tell(name) do
    # This runs in a process of `:rpc`, and the asker's dial waits for it.
    Process.flag(:priority, :high)
    NativeGossip.Resolve.Hearsay.tell(name)
  end
end
