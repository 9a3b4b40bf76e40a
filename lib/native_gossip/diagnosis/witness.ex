defmodule NativeGossip.Diagnosis.Witness do
  @moduledoc false
  # Passes what Erlang says about failing connections on to `Causes`. `:net_kernel.connect_node/1`
  # only returns false, but the process that sets up the connection exits with the reason. Some
  # reasons are also logged, even if it was the other node that tried to connect.

  use GenServer

  alias NativeGossip.Otp
  alias NativeGossip.Diagnosis.Causes
  alias NativeGossip.Resolve.{DryRun, Selection}
  alias NativeGossip.Topology.Connector
  alias NativeGossip.Util.{Crash, Spawn}

  # If two nodes dial each other at once, only one of the two attempts fails with a reason that
  # proves the cause. So for this long after a proven cause, a vaguer reason doesn't replace it.
  @crossing_ms 10_000

  # In ms. To learn why an attempt fails, the observer has to find the process that sets up the
  # connection. That process starts at once unless net_kernel is busy, so the observer polls for
  # it, with these pauses.
  @pauses [0, 0, 0, 0, 1, 1, 2, 3, 5, 8, 13, 21]

  @cookie {:cookie, "challenge reply rejected"}

  @spec start_link(term) :: GenServer.on_start()
  def start_link(_), do: GenServer.start_link(__MODULE__, [], name: __MODULE__)

  @doc """
  When two nodes lose their connection, `global` disconnects other nodes from them to prevent
  overlapping partitions. This returns the pair that made it disconnect us from `node`, or nil if
  no such loss was reported within `max_age_ms`.

  The log line of `global` only names the node that it disconnects, so this reads its table of
  lost connections.
  """
  @spec pair_apart(node, max_age_ms :: integer) :: [node] | nil
  def pair_apart(node, max_age_ms) do
    losses =
      Enum.filter(Otp.Global.losses(), &(&1.lost in [node, node()] and &1.age_ms <= max_age_ms))

    case Enum.sort_by(losses, & &1.age_ms) do
      [latest | _] -> Enum.sort([latest.reporter, latest.lost])
      [] -> nil
    end
  end

  ## Connections that begin and end

  @impl GenServer
  def init([]) do
    # So that terminate/2 is called.
    Process.flag(:trap_exit, true)
    _ = :logger.add_handler(__MODULE__, __MODULE__, %{level: :warning})

    events = [
      [DryRun, :failed] | for(step <- [:started, :crashed, :ended], do: [Connector, step])
    ]

    _ = :telemetry.attach_many(__MODULE__, events, &__MODULE__.handle_event/4, nil)
    :ok = :net_kernel.monitor_nodes(true, [:nodedown_reason, node_type: :all])
    {:ok, Causes.new()}
  end

  @impl GenServer
  def handle_info(message, table) do
    case message do
      {:nodeup, node, _info} ->
        Causes.put(node, :attempt, nil)

      {:nodedown, node, info} ->
        Causes.put(node, :ending, Crash.atoms_only(info[:nodedown_reason]))

      _stray ->
        :ok
    end

    {:noreply, table}
  end

  @impl GenServer
  def terminate(_reason, _table) do
    _ = :telemetry.detach(__MODULE__)
    :logger.remove_handler(__MODULE__)
  end

  ## Our own attempts

  @doc false
  @spec handle_event([atom], map, map, nil) :: term
  def handle_event([Connector, :started], _, %{node: node}, nil),
    do: Process.put(__MODULE__, observe(node))

  # The process that runs a topology's own callbacks outlasts its attempt. The observer must not,
  # or it would take the end of the new connection for a failure.
  def handle_event([Connector, :ended], _, _facts, nil) do
    if observer = Process.delete(__MODULE__), do: send(observer, :attempt_ended)
  end

  def handle_event([Connector, :crashed], _, %{node: node, reason: reason}, nil) do
    Causes.put(node, :attempt, {:connect_crashed, reason})
  end

  # Erlang has said nothing about this attempt, so what it said about an older one is out of date.
  def handle_event([DryRun, :failed], _, %{node: node}, nil), do: note_attempt(node, {nil, nil})

  @doc """
  Call this just before connecting to a node. It starts a process that records the reason if the
  attempt fails. Returns nil if the VM has no room for that.
  """
  @spec observe(node) :: observer :: pid | nil
  def observe(node) do
    caller = self()

    Spawn.if_room(fn ->
      if Node.alive?(), do: follow_setup(node, Process.monitor(caller), @pauses)
    end)
  end

  defp follow_setup(node, _caller, []), do: note_failed_search(node)

  defp follow_setup(node, caller, [pause | pauses]) do
    with :not_yet <- await_setup(node, caller),
         :ok <- pause(caller, pause) do
      follow_setup(node, caller, pauses)
    else
      {:ended, reason} -> note_attempt(node, explain(reason))
      :caller_done -> note_failed_search(node)
    end
  end

  # A dial that fails in its first step has no process that exits with a reason.
  defp note_failed_search(node) do
    failed? = Selection.found_nothing?(node) and node not in Node.list(:connected)
    if failed?, do: note_attempt(node, {nil, nil})
  end

  defp await_setup(node, caller) do
    # The result isn't needed. net_kernel handles requests in order, so when this call returns, it
    # has handled all earlier ones. The caller's request to connect is among them, either now or
    # on one of the next polls.
    _ = :net_kernel.get_state()

    case Otp.owner(node) do
      nil -> :not_yet
      setup -> await_exit(Process.monitor(setup), caller)
    end
  end

  defp await_exit(setup, caller) do
    receive do
      # Except on older releases of OTP, the first process only searches for the peer, and is
      # killed. So look again for the next one.
      {:DOWN, ^setup, _, _, reason} when reason in [:killed, :noproc] -> :not_yet
      {:DOWN, ^setup, _, _, reason} -> {:ended, reason}
      {:DOWN, ^caller, _, _, _} -> :caller_done
      :attempt_ended -> :caller_done
    end
  end

  defp pause(caller, ms) do
    receive do
      {:DOWN, ^caller, _, _, _} -> :caller_done
      :attempt_ended -> :caller_done
    after
      ms -> :ok
    end
  end

  defp note_attempt(node, {proven, _said} = attempt) do
    {proven_lately, _said} = Causes.last_attempt(node, @crossing_ms)
    if proven != nil or proven_lately == nil, do: Causes.put(node, :attempt, attempt)
  end

  defp explain(reason) do
    case Otp.setup_failure(reason) do
      :cookie ->
        @cookie

      :not_allowed ->
        {:not_allowed, :not_allowed}

      {:missing_flags, flags} ->
        {:old_release, flags}

      {:tls_alert, text} ->
        {:tls_both, "#{text}"}

      {:tls_error, error} ->
        {:tls_both, Crash.atoms_only(error)}

      {:tls_closed, how} ->
        {:tls_both, "#{how} by the other node, as when it rejects this node's certificate"}

      :no_reason ->
        {nil, nil}

      _no_proof ->
        {nil, Crash.atoms_only(reason)}
    end
  end

  ## Erlang's log

  # A handler of `:logger`, called by the process that logs.
  @doc false
  @spec log(:logger.log_event(), map) :: :ok
  def log(%{msg: {:report, %{format: format, args: args}}}, _), do: read_line(format, args)

  # The lines of `global` aren't reports, and name this node first.
  def log(%{msg: {format, [node | _] = args}}, _) when node == node(), do: read_line(format, args)
  def log(_event, _config), do: :ok

  defp read_line(format, args) do
    other_node = Enum.find(args, &(is_atom(&1) and &1 != node()))

    case Otp.logged_failure(IO.chardata_to_string(format)) do
      _any when other_node == nil -> :ok
      :cookie -> Causes.put(other_node, :attempt, @cookie)
      :missing_flags -> Causes.put(other_node, :attempt, {:old_release, nil})
      :partition -> Causes.put(other_node, :global, true)
      :unreached -> Causes.put(other_node, :unreached, true)
      nil -> :ok
    end
  rescue
    # `:logger` removes handlers that raise.
    _error -> :ok
  end
end
