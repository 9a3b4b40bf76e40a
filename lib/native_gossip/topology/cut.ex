defmodule NativeGossip.Topology.Cut do
  @moduledoc false
  # Offers a dead connection to the topology's `disconnect`.

  alias NativeGossip.Topology.{Distribution, Entry, LogFilter, TlsGuard}

  @type reason :: :down_after | :new_address

  # A custom `disconnect` may return before the connection ends. For this long, its end is put down to the cut.
  @reason_ms 1_000

  @doc """
  Cuts after a delay, in a process of its own. The strategy gets `{:cutting, node, reason}` at once, and
  `{:cut_over, node}` when that no longer holds. The :nodedown reports the outcome.
  """
  @spec start(Entry.t(), node, reason, delay_ms :: non_neg_integer) :: pid
  def start(entry, node, reason, delay_ms) do
    send(entry.strategy, {:cutting, node, reason})
    sender = Distribution.senders()[node]
    Process.spawn(fn -> run(entry, node, sender, delay_ms) end, priority: :high)
  end

  defp run(entry, node, sender, delay_ms) do
    Process.sleep(delay_ms)

    # The peer may have connected again meanwhile.
    if Distribution.senders()[node] == sender, do: disconnect(entry, node)
  after
    Process.send_after(entry.strategy, {:cut_over, node}, @reason_ms)
  end

  defp disconnect(%Entry{cluster: cluster} = entry, node) do
    LogFilter.enable()
    TlsGuard.hurry(entry)

    Cluster.Strategy.disconnect_nodes(cluster.topology, cluster.disconnect, cluster.list_nodes, [
      node
    ])
  end
end
