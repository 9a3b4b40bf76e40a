defmodule NativeGossip.Topology.Candidates do
  @moduledoc false
  # Where a node may be dialled: at the address of its name first, which may point into a VPN on purpose, then at the
  # proven sources of its heartbeats. At each address, on the port that its heartbeats name, or on the one that epmd does.

  alias NativeGossip.Native
  alias NativeGossip.Options.Address
  alias NativeGossip.Topology.{Deadline, Directory, Distribution, Loop}

  # If there is another address, a dead name server costs this much.
  @lookup_ms 300

  # For a while after a change of the cluster, `global` may dial a node a moment before its first heartbeat arrives. It
  # cuts other connections if that fails.
  @changing_ms 1_000
  @heartbeat_ms 500
  @poll_ms 5

  @typedoc "A host name stands for a lookup that took too long so far."
  @type t :: {:inet.ip_address() | charlist, :inet.port_number() | :epmd}

  @doc "Returns the candidates, and the topology that hears the node. `:unheard` if none with `resolve` does."
  @spec find(name :: charlist, host :: charlist, Address.family()) ::
          {:ok, [t, ...], Directory.entry()} | {:error, term} | :unheard
  def find(name, host, family) do
    topologies = Enum.filter(Directory.all(), & &1.options.resolve)
    hear = fn -> hear(topologies, "#{name}@#{host}", family) end

    case hear.() || (Enum.any?(topologies, &changing?/1) && await(hear, name, host, family)) do
      {entry, heard} -> with {:ok, all} <- list(host, family, heard), do: {:ok, all, entry}
      _none -> :unheard
    end
  end

  @doc "Call this when the topology starts, and when a connection begins or ends."
  @spec note_change(Directory.entry()) :: :ok
  def note_change(entry), do: Directory.put(entry, :changed, {length(Node.list()), now()})

  # The strategy may not have read its :nodeup yet.
  defp changing?(entry) do
    with {count, at} <- Directory.get(entry, :changed),
         do: count != length(Node.list()) or now() - at < @changing_ms
  end

  defp hear(topologies, node, family) do
    heard =
      for entry <- topologies,
          {:ok, {_sources, _port} = heard} <- [Loop.ask(entry, &Native.dialable(&1, node))],
          do: {entry, heard}

    Enum.find(heard, &(sources(elem(&1, 1), family) != [])) || List.first(heard)
  end

  defp sources({addresses, _port}, family),
    do: Enum.filter(addresses, &(Address.family(&1) == family))

  # Waits for a heartbeat, unless Erlang would find the node without one.
  defp await(hear, name, host, family) do
    finder =
      Deadline.start(fn ->
        with {:ok, address} <- :inet.getaddr(host, family),
             do: Distribution.epmd_module().port_please(name, address)
      end)

    heard = poll(hear, finder, now() + @heartbeat_ms)
    Deadline.stop(finder)
    heard
  end

  defp poll(hear, finder, deadline) do
    case Deadline.await(finder, @poll_ms) do
      {:port, _port, _version} -> nil
      _not_found -> hear.() || (now() < deadline && poll(hear, finder, deadline))
    end
  end

  @doc "The candidates of a node, given what `Native.dialable/2` says about it."
  @spec list(host :: charlist, Address.family(), {[:inet.ip_address()], :inet.port_number()}) ::
          {:ok, [t]} | {:error, term}
  def list(host, family, {_addresses, port} = heard) do
    {sources, ports} = {sources(heard, family), [port, :epmd] -- [0]}
    timeout = if sources == [], do: :infinity, else: @lookup_ms

    case Deadline.within(timeout, fn -> :inet.getaddr(host, family) end) do
      {:ok, address} -> {:ok, combine(order(address, sources), ports)}
      {:error, _reason} = error when sources == [] -> error
      {:error, :timeout} -> {:ok, combine(sources, ports) ++ [{host, hd(ports)}]}
      {:error, _reason} -> {:ok, combine(sources, ports)}
    end
  end

  # A name that leads to this host is wrong if the heartbeats come from another one.
  defp order(named, sources) do
    wrong? =
      named not in sources and Address.local?(named) and not Enum.any?(sources, &Address.local?/1)

    Enum.uniq(if wrong?, do: sources ++ [named], else: [named | sources])
  end

  defp combine(addresses, ports),
    do: for(port <- ports, address <- addresses, do: {address, port})

  defp now, do: System.monotonic_time(:millisecond)
end
