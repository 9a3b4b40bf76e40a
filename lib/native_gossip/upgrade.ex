defmodule NativeGossip.Upgrade do
  @moduledoc false
  # The steps of a hot upgrade. A NIF library only loads once the old one is gone, so each
  # strategy is stopped in its supervisor and started again. Connections between nodes belong to
  # Erlang and stay open.
  #
  # net_kernel, Logger and telemetry_poller call our modules at any moment, so those are all
  # replaced at once. OTP's `restart_application` would remove them first, and then load them one
  # by one.

  alias NativeGossip.{Epmd, Native}
  alias NativeGossip.Diagnosis.Witness
  alias NativeGossip.Topology.{Directory, LogFilter}
  alias NativeGossip.Util.Crash

  # The key of a persistent term that lists the stopped strategies as `{supervisor, child_id}`.
  # Another version of this module reads it, so keep the format.
  @stopped __MODULE__

  # The id of the telemetry handler that writes our log. `NativeGossip.Telemetry` may be of
  # another version, so this module can't ask it.
  @log "native_gossip.log"

  # Outside embedded mode, the old code would otherwise load new modules while it stops.
  @load_all "Enum.each(Application.spec(:native_gossip, :modules), &Code.ensure_loaded/1)"

  # In ms. Only a safeguard: a loop ends within milliseconds of its strategy.
  @loops_timeout 5_000

  @doc """
  The contents of `native_gossip.appup`, which upgrades from the last release to this version, and
  back. It names no version, but older ones aren't tested.
  """
  @spec appup(version :: String.t()) :: binary
  def appup(version) do
    # An error before the point of no return cancels the upgrade. One after it restarts the node.
    steps = [
      call(:check_topologies),
      {:apply, {Code, :eval_string, [@load_all]}},
      :point_of_no_return,
      call(:stop_topologies),
      {:load_module, __MODULE__},
      call(:replace_code),
      call(:start_topologies)
    ]

    appup = {to_charlist(version), [{".*", steps}], [{".*", steps}]}
    IO.chardata_to_string(:io_lib.format("~tp.~n", [appup]))
  end

  defp call(function), do: {:apply, {__MODULE__, function, []}}

  @doc "Raises `ArgumentError` if a strategy has no supervisor that can restart it."
  @spec check_topologies() :: :ok
  def check_topologies, do: Enum.each(Directory.all(), &child!/1)

  @doc "Stops all strategies, and returns when their sockets are closed."
  @spec stop_topologies() :: :ok
  def stop_topologies do
    children = Enum.flat_map(Directory.all(), &child!/1)
    :persistent_term.put(@stopped, Enum.uniq(:persistent_term.get(@stopped, []) ++ children))
    for {supervisor, id} <- children, do: :ok = Supervisor.terminate_child(supervisor, id)
    await_closed(System.monotonic_time(:millisecond) + @loops_timeout)
  end

  @doc """
  Restarts the application with the modules that are now in the code path. It doesn't load this
  module, which the appup does in a separate step.
  """
  @spec replace_code() :: :ok
  def replace_code do
    # The result of `:application.info/0` isn't documented. Such calls belong in `Otp`, but at
    # this point that module is still the old version, which may lack the function.
    restart_type = :application.info()[:started][:native_gossip]
    removed = if restart_type, do: removed_log_hooks(), else: []
    if restart_type, do: :ok = Application.stop(:native_gossip)

    file = Application.app_dir(:native_gossip, "ebin/native_gossip.app")
    {:ok, [{:application, :native_gossip, keys}]} = :file.consult(file)
    modules = keys[:modules] -- [Native, __MODULE__]
    dropped = loaded_beside(Epmd) -- [Native, __MODULE__ | modules]

    # A module with NIFs can only be loaded once the old one is gone. Without a topology, nothing
    # calls it.
    _loaded? = :code.delete(Native)
    _killed? = :code.purge(Native)
    {:module, Native} = :code.load_file(Native)

    # The purge only removes old code that an earlier upgrade has left behind. So it doesn't kill
    # processes that are calling our current modules right now.
    Enum.each(modules ++ dropped, &:code.purge/1)
    :ok = :code.atomic_load(modules)
    Enum.each(dropped, &:code.delete/1)

    if restart_type, do: :ok = Application.start(:native_gossip, restart_type)
    Enum.each(removed, &remove/1)
  end

  # The application adds these when it starts, and the user may have removed them since.
  defp removed_log_hooks do
    present = [
      log: Enum.any?(:telemetry.list_handlers([:native_gossip]), &(&1.id == @log)),
      handler: Witness in :logger.get_handler_ids(),
      filter: List.keymember?(:logger.get_primary_config().filters, LogFilter, 0)
    ]

    for {hook, false} <- present, do: hook
  end

  defp remove(:log), do: :telemetry.detach(@log)
  defp remove(:handler), do: :logger.remove_handler(Witness)
  defp remove(:filter), do: :logger.remove_primary_filter(LogFilter)

  defp loaded_beside(module) do
    folder = Path.dirname(:code.which(module))
    for {other, [_ | _] = file} <- :code.all_loaded(), Path.dirname(file) == folder, do: other
  end

  @doc "Restarts the stopped strategies. Tries all of them, then raises if any failed."
  @spec start_topologies() :: :ok
  def start_topologies do
    failed = Enum.flat_map(:persistent_term.get(@stopped, []), &restart/1)
    _existed? = :persistent_term.erase(@stopped)
    if failed == [], do: :ok, else: raise(restart_failure(failed))
  end

  # A supervisor keeps the options that it was started with, so a corrected option only takes
  # effect after a restart.
  defp restart_failure(failed) do
    reasons = for {id, reason} <- failed, do: "#{inspect(id)}: #{Crash.exit_message(reason)}\n"

    "these topologies didn't restart after the upgrade:\n#{reasons}" <>
      "If an option was refused, correct it and restart the node before you upgrade"
  end

  # Returns a list with the failure, if there is one.
  defp restart({supervisor, id}) do
    case Supervisor.restart_child(supervisor, id) do
      {:error, :running} -> []
      {:error, reason} -> [{id, reason}]
      _started -> []
    end
  catch
    # The supervisor isn't running. It starts its children itself when it is restarted.
    :exit, {:noproc, _} -> []
    :exit, {reason, _call} -> [{id, reason}]
  end

  # Returns an empty list if the strategy has just stopped.
  defp child!(entry) do
    case Directory.child(entry) do
      {supervisor, %{id: id}} ->
        [{supervisor, id}]

      nil ->
        if Process.alive?(entry.strategy) do
          raise(ArgumentError, no_supervisor(entry.topology))
        else
          []
        end
    end
  end

  defp no_supervisor(topology) do
    "topology #{inspect(topology)} has no Supervisor that can restart it after an upgrade. " <>
      "Run it under Cluster.Supervisor, or stop it first"
  end

  # A loop's process can exit before its NIF call returns, so this counts the open loops instead
  # of monitoring processes.
  defp await_closed(deadline) do
    if Native.loops() > 0 and System.monotonic_time(:millisecond) < deadline do
      Process.sleep(1)
      await_closed(deadline)
    else
      :ok
    end
  end
end
