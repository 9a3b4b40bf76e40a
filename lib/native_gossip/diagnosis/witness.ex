defmodule NativeGossip.Diagnosis.Witness do
  @moduledoc false
  # Keeps the last reason that Erlang gave for each node that isn't connected. `:net_kernel.connect_node/1` only returns
  # false, but the process that sets up the connection exits with the reason. Some reasons are also logged, even if it was
  # the other node that tried to connect.

  use GenServer

  # In ms. Attempts come every 30 s, so an older reason is out of date.
  @valid 120_000

  # Strangers who try to connect are logged, too.
  @max_nodes 1_000

  # In ms. How long to look for the process that sets up a connection, which begins at once unless net_kernel is busy.
  @pauses [0, 0, 0, 0, 1, 1, 2, 3, 5, 8, 13, 21]

  # What dist_util and global log, in OTP 25 to 29.
  @logged [
    {"Invalid challenge reply", :cookie},
    {"since it cannot handle", :old_release},
    {"overlapping partitions", :kept_apart}
  ]

  @type reason :: {proven_cause :: atom, details :: term}

  @spec start_link(term) :: GenServer.on_start()
  def start_link(_), do: GenServer.start_link(__MODULE__, [], name: __MODULE__)

  @doc "Returns why the node isn't connected, as far as Erlang said so lately."
  @spec last(node) :: reason | nil
  def last(node) do
    GenServer.call(__MODULE__, {:last, node})
  catch
    :exit, _ -> nil
  end

  @doc "Keeps the reason if the calling process, which is about to connect to the node, doesn't succeed."
  @spec observe(node) :: observer :: pid
  def observe(node) do
    caller = self()
    spawn(fn -> Node.alive?() && find_setup(node, Process.monitor(caller), @pauses) end)
  end

  @doc "Keeps a reason."
  @spec note(node, reason) :: :ok
  def note(node, reason), do: GenServer.cast(__MODULE__, {:note, node, reason})

  defp find_setup(_node, _caller, []), do: :ok

  defp find_setup(node, caller, [pause | pauses]) do
    # net_kernel answers when it has handled what came before, which soon includes the attempt.
    _ = :net_kernel.get_state()

    with {:ok, setup} <- :net_kernel.node_info(node, :owner),
         monitor = Process.monitor(setup),
         {:ended, reason} when reason not in [:killed, :noproc] <-
           await(monitor, caller, :infinity) do
      note(node, explain(reason))
    else
      :returned ->
        :ok

      # Not there yet. In OTP 29, the first one only looks up the address, and is killed.
      _ ->
        if await(nil, caller, pause) != :returned, do: find_setup(node, caller, pauses)
    end
  rescue
    # node_info/2 isn't documented.
    _error -> :ok
  end

  defp await(setup, caller, timeout) do
    receive do
      {:DOWN, ^setup, _, _, reason} -> {:ended, reason}
      {:DOWN, ^caller, _, _, _} -> :returned
    after
      timeout -> :timeout
    end
  end

  # Exit reasons of dist_util and inet_tls_dist. The digest of the cookie is what this node sends last. If the other side
  # then closes the connection, it rejects the digest.
  defp explain({:recv_challenge_ack_failed, reason})
       when reason in [:bad_cookie, {:error, :closed}],
       do: {:cookie, nil}

  defp explain({:recv_challenge_reply_failed, :bad_cookie}), do: {:cookie, nil}
  defp explain({:recv_status_failed, :not_allowed}), do: {:not_allowed, nil}
  defp explain({:check_dflags_failed, missing}), do: {:old_release, missing}

  defp explain({:ssl_connect_failed, _, _, {:error, {:tls_alert, {_, text}}}}),
    do: {:tls_both, "#{text}"}

  defp explain({_step, {:error, {:tls_alert, {_, text}}}}), do: {:tls_both, "#{text}"}

  # With TLS 1.3, a client only learns after the handshake that its certificate was rejected.
  defp explain({{:badmatch, {:error, reason}}, [{:inet_tls_dist, _, _, _} | _]}),
    do: {:tls_both, "#{reason} by the other node, as when it rejects a certificate"}

  defp explain(reason), do: {nil, reason}

  # A handler of `:logger`, called by the process that logs. `:logger` removes handlers that raise.
  @doc false
  @spec log(:logger.log_event(), map) :: :ok
  def log(%{msg: {:report, %{format: format, args: args}}}, _), do: read(format, args)
  def log(%{msg: {format, [node | _] = args}}, _) when node == node(), do: read(format, args)
  def log(_event, _config), do: :ok

  defp read(format, args) do
    format = IO.chardata_to_string(format)

    with {_, cause} <- Enum.find(@logged, fn {words, _} -> String.contains?(format, words) end),
         node when node != nil <- Enum.find(args, &(is_atom(&1) and &1 != node())),
         do: note(node, {cause, nil})

    :ok
  rescue
    _ -> :ok
  end

  @impl GenServer
  def init([]) do
    # So that terminate/2 is called.
    Process.flag(:trap_exit, true)
    _ = :logger.add_handler(__MODULE__, __MODULE__, %{level: :warning})
    :ok = :net_kernel.monitor_nodes(true, node_type: :all)
    {:ok, %{}}
  end

  @impl GenServer
  def handle_cast({:note, node, {proven, _} = reason}, reasons) do
    # Two nodes may dial each other, and only one attempt tells the cause.
    if proven == nil and match?({cause, _} when cause != nil, valid(reasons[node])) do
      {:noreply, reasons}
    else
      reasons = if map_size(reasons) < @max_nodes, do: reasons, else: %{}
      {:noreply, Map.put(reasons, node, {reason, now()})}
    end
  end

  def handle_cast(_, reasons), do: {:noreply, reasons}

  @impl GenServer
  def handle_call({:last, node}, _from, reasons), do: {:reply, valid(reasons[node]), reasons}
  def handle_call(_, _from, reasons), do: {:reply, {:error, :unknown_call}, reasons}

  # A connection disproves every reason, except that `global` keeps closing it.
  @impl GenServer
  def handle_info({:nodeup, node, _info}, reasons) do
    case valid(reasons[node]) do
      {:kept_apart, _} -> {:noreply, reasons}
      _other -> {:noreply, Map.delete(reasons, node)}
    end
  end

  def handle_info(_, reasons), do: {:noreply, reasons}

  @impl GenServer
  def terminate(_reason, _reasons), do: :logger.remove_handler(__MODULE__)

  defp valid({reason, at}), do: if(now() - at < @valid, do: reason)
  defp valid(nil), do: nil

  defp now, do: System.monotonic_time(:millisecond)
end
