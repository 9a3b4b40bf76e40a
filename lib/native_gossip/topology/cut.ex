defmodule NativeGossip.Topology.Cut do
  @moduledoc false
  # Offers a dead connection to the topology's `disconnect`, and sees that its unsent data holds nothing up.

  alias NativeGossip.Topology.{Distribution, Entry, LogFilter, TlsGuard}

  @type reason :: :down_after | :new_address

  # A custom `disconnect` may return before the connection ends. For this long, its end is put down to the cut.
  @grace_ms 1_000

  @doc """
  Cuts after a delay, in a process of its own. The strategy gets `{:cutting, node, reason}` at once, and
  `{:cut_over, node}` when that no longer holds. The :nodedown reports the outcome.
  """
  @spec start(Entry.t(), node, socket :: port | nil, reason, delay_ms :: non_neg_integer) :: pid
  def start(entry, node, socket, reason, delay_ms) do
    send(entry.strategy, {:cutting, node, reason})
    sender = Distribution.senders()[node]

    Process.spawn(
      fn ->
        # Otherwise the closed socket would keep trying to send, and the VM couldn't stop.
        linger = swap_linger(socket, {true, 0})
        Process.sleep(delay_ms)

        # The peer may have connected again meanwhile.
        if connected?(node, sender), do: disconnect(entry, node)
        Process.sleep(@grace_ms)

        if connected?(node, sender), do: swap_linger(socket, linger), else: close(socket)
        send(entry.strategy, {:cut_over, node})
      end,
      priority: :high
    )
  end

  defp connected?(node, sender), do: Distribution.senders()[node] == sender

  defp disconnect(%Entry{cluster: cluster} = entry, node) do
    LogFilter.enable()
    TlsGuard.hurry(entry)

    Cluster.Strategy.disconnect_nodes(cluster.topology, cluster.disconnect, cluster.list_nodes, [
      node
    ])
  catch
    # The socket and the strategy still need the rest of the cut.
    kind, reason -> :logger.error(Exception.format(kind, reason, __STACKTRACE__))
  end

  # Returns the value that the option had.
  defp swap_linger(socket, linger) do
    with true <- is_port(socket),
         {:ok, [linger: before]} <- :inet.getopts(socket, [:linger]),
         :ok <- :inet.setopts(socket, linger: linger) do
      before
    else
      _closed -> {false, 0}
    end
  end

  # TLS may still be waiting to say goodbye.
  defp close(nil), do: true
  defp close(socket), do: Process.exit(socket, :kill)
end
