defmodule NativeGossip.Diagnosis.Witness do
  @moduledoc false
  # Passes what Erlang says about failing connections on to `Causes`. `:net_kernel.connect_node/1` only returns
  # false, but the process that sets up the connection exits with the reason. Some reasons are also logged, even if it was
  # the other node that tried to connect.

  use GenServer

  alias NativeGossip.Diagnosis.Causes
  alias NativeGossip.Topology.Connector

  # If two nodes dial each other, only one attempt gives the cause. So for this long, a vaguer reason doesn't replace it.
  @crossing_ms 10_000

  # In ms. How long to look for the process that sets up a connection, which begins at once unless net_kernel is busy.
  @pauses [0, 0, 0, 0, 1, 1, 2, 3, 5, 8, 13, 21]

  # What dist_util and global log, in OTP 25 to 29.
  @cookie {:cookie, "challenge reply rejected"}
  @logged [
    {"Invalid challenge reply", :attempt, @cookie},
    {"since it cannot handle", :attempt, {:old_release, nil}},
    {"overlapping partitions", :global, true}
  ]

  # How long `global` keeps the report of a lost connection.
  @report_kept_ms 3_600_000

  @spec start_link(term) :: GenServer.on_start()
  def start_link(_), do: GenServer.start_link(__MODULE__, [], name: __MODULE__)

  @doc "Keeps the reason if the calling process, which is about to connect to the node, doesn't succeed."
  @spec observe(node) :: observer :: pid
  def observe(node) do
    caller = self()
    spawn(fn -> Node.alive?() && find_setup(node, Process.monitor(caller), @pauses) end)
  end

  @doc """
  The two nodes whose lost connection made `global` cut ours to this node, if that is recent. Its log line only names the
  node that it cuts. The table isn't documented: it has each report that one node lost another, with a timer.
  """
  @spec pair_apart(node, max_age_ms :: integer) :: [node] | nil
  def pair_apart(node, max_age_ms) do
    reports =
      for {{reporter, lost}, {_, _, timer}} <- :ets.tab2list(:global_lost_connections),
          lost in [node, node()],
          age = @report_kept_ms - (Process.read_timer(timer) || 0),
          age <= max_age_ms,
          do: {age, Enum.sort([reporter, lost])}

    if reports != [], do: elem(Enum.min(reports), 1)
  rescue
    ArgumentError -> nil
  end

  @doc false
  @spec attempt([atom], map, map, nil) :: term
  def attempt([Connector, :started], _, %{node: node}, nil), do: observe(node)

  def attempt([Connector, :crashed], _, %{node: node, reason: reason}, nil),
    do: Causes.put(node, :attempt, {:connect_crashed, reason})

  defp note(node, {proven, _} = reason) do
    {known, _} = Causes.get(node, :attempt, @crossing_ms) || {nil, nil}
    if proven || !known, do: Causes.put(node, :attempt, reason)
  end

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

      # Not there yet. Since OTP 28, the first one only looks up the address, and is killed.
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
       do: @cookie

  defp explain({:recv_challenge_reply_failed, :bad_cookie}), do: @cookie
  defp explain({:recv_status_failed, :not_allowed}), do: {:not_allowed, :not_allowed}
  defp explain({:check_dflags_failed, missing}), do: {:old_release, missing}

  defp explain({:ssl_connect_failed, _, _, {:error, {:tls_alert, {_, text}}}}),
    do: {:tls_both, "#{text}"}

  defp explain({:ssl_connect_failed, _, _, {:error, reason}}) when is_tuple(reason),
    do: {:tls_both, without_values(reason)}

  defp explain({_step, {:error, {:tls_alert, {_, text}}}}), do: {:tls_both, "#{text}"}

  # With TLS 1.3, a client only learns after the handshake that its certificate was rejected.
  defp explain({{:badmatch, {:error, reason}}, [{:inet_tls_dist, _, _, _} | _]}),
    do: {:tls_both, "#{reason} by the other node, as when it rejects a certificate"}

  defp explain(reason) when reason in [:normal, :shutdown, :remarked], do: {nil, nil}
  defp explain(reason), do: {nil, without_values(reason)}

  # A reason may quote TLS options or a stack trace, and with them a password or the cookie.
  defp without_values(reason) when is_atom(reason), do: reason
  defp without_values(reason), do: reason |> atoms() |> Enum.take(8) |> Enum.join(" ")

  defp atoms({module, function, arguments, _at}) when is_list(arguments), do: [module, function]
  defp atoms(tuple) when is_tuple(tuple), do: atoms(Tuple.to_list(tuple))
  defp atoms([first | rest]), do: atoms(first) ++ atoms(rest)
  defp atoms(term), do: Enum.filter([term], &is_atom/1)

  # A handler of `:logger`, called by the process that logs. `:logger` removes handlers that raise.
  @doc false
  @spec log(:logger.log_event(), map) :: :ok
  def log(%{msg: {:report, %{format: format, args: args}}}, _), do: read(format, args)
  def log(%{msg: {format, [node | _] = args}}, _) when node == node(), do: read(format, args)
  def log(_event, _config), do: :ok

  defp read(format, args) do
    format = IO.chardata_to_string(format)

    with {_, kind, fact} <- Enum.find(@logged, &String.contains?(format, elem(&1, 0))),
         node when node != nil <- Enum.find(args, &(is_atom(&1) and &1 != node())),
         do: Causes.put(node, kind, fact)

    :ok
  rescue
    _ -> :ok
  end

  @impl GenServer
  def init([]) do
    # So that terminate/2 is called.
    Process.flag(:trap_exit, true)
    _ = :logger.add_handler(__MODULE__, __MODULE__, %{level: :warning})
    events = [[Connector, :started], [Connector, :crashed]]
    _ = :telemetry.attach_many(__MODULE__, events, &__MODULE__.attempt/4, nil)
    :ok = :net_kernel.monitor_nodes(true, [:nodedown_reason, node_type: :all])
    {:ok, Causes.new()}
  end

  @impl GenServer
  def handle_info(message, table) do
    case message do
      {:nodeup, node, _info} -> Causes.put(node, :attempt, nil)
      {:nodedown, node, info} -> Causes.put(node, :ending, without_values(info[:nodedown_reason]))
      _stray -> :ok
    end

    {:noreply, table}
  end

  @impl GenServer
  def terminate(_reason, _table) do
    _ = :telemetry.detach(__MODULE__)
    :logger.remove_handler(__MODULE__)
  end
end
