defmodule NativeGossip.Repair.Cut do
  @moduledoc false
  # A *cut* ends a dead connection that Erlang still lists. With `down_after`, it calls the
  # topology's `disconnect`, which may refuse.

  alias NativeGossip.Otp
  alias NativeGossip.Topology.{Connector, Distribution, Entry, LogFilter}
  alias NativeGossip.Util.Spawn

  @type reason :: :down_after | :new_address

  # A custom `disconnect` may return before the connection ends. So for this long, a :nodedown
  # still gets the cut's reason.
  @reason_ms 1_000

  @poll_ms 5

  # libcluster's defaults.
  @disconnect {:erlang, :disconnect_node, []}
  @list_nodes {:erlang, :nodes, [:connected]}

  @doc """
  Cuts the connection after a delay, in a process of its own. There is no cut if the VM has no
  room for its processes.

  The strategy gets `{:cutting, node, reason}` at once, and `{:cut_expired, node}` a second after
  the cut, whether or not the connection has ended. If a :nodedown arrives between the two, the
  strategy reports it with this reason.
  """
  @spec start(Entry.t(), node, reason, delay_ms :: non_neg_integer) :: pid | nil
  def start(entry, node, reason, delay_ms) do
    send(entry.strategy, {:cutting, node, reason})
    sender = Distribution.senders()[node]
    cut = Spawn.if_room(fn -> run(entry, node, reason, sender, delay_ms) end, priority: :high)
    if cut == nil, do: send(entry.strategy, {:cut_expired, node})
    cut
  end

  defp run(entry, node, reason, sender, delay_ms) do
    Process.sleep(delay_ms)

    # The peer may have connected again meanwhile. That connection has another sender, and must
    # stay.
    if sender != nil and Distribution.senders()[node] == sender do
      socket = Otp.socket(sender)
      clear_away = fn -> clear_away(node, sender, socket, @reason_ms) end
      if Spawn.if_room(clear_away, priority: :high), do: disconnect(entry, node, reason)
    end
  after
    Process.send_after(entry.strategy, {:cut_expired, node}, @reason_ms)
  end

  # Cleans up after a cut, so that nothing has to wait for the dead socket. It kills a TLS sender
  # that is stuck, because net_kernel blocks until that process exits. Once the connection has
  # ended, it drops the socket's unsent data, which would keep the VM from stopping. If
  # `disconnect` refuses to end the connection, this does neither.
  defp clear_away(node, sender, socket, ms_left) do
    cond do
      Distribution.senders()[node] != sender ->
        Otp.abort(socket)

      ms_left > 0 ->
        if is_pid(sender) and Otp.ignores_exit?(sender), do: Process.exit(sender, :kill)
        Process.sleep(@poll_ms)
        clear_away(node, sender, socket, ms_left - @poll_ms)

      true ->
        :ok
    end
  end

  defp disconnect(%Entry{cluster: cluster}, node, reason) do
    {disconnect, list_nodes} = callbacks(cluster, reason)
    LogFilter.enable()
    Connector.load([disconnect, list_nodes])
    Cluster.Strategy.disconnect_nodes(cluster.topology, disconnect, list_nodes, [node])
  end

  # The stock strategy never calls `disconnect`. So a config may have one that does far more than
  # we want, such as removing the peer from a database.
  defp callbacks(_cluster, :new_address), do: {@disconnect, @list_nodes}

  # The user's own `list_nodes` would have to wait for its turn, behind a call that may hang on
  # this very peer.
  defp callbacks(%{disconnect: disconnect, list_nodes: list_nodes}, :down_after),
    do: {disconnect, if(Entry.builtin?(list_nodes), do: list_nodes, else: @list_nodes)}
end
