defmodule NativeGossip.Topology.Deadline do
  @moduledoc false
  # For calls without a timeout of their own. `:inet.getaddr/3` is one: the native resolver ignores its timeout.

  @doc "Calls a function that may hang, raise or exit."
  @spec within(timeout, (... -> term)) :: term
  def within(timeout, function) do
    call = start(function)
    result = await(call, timeout)
    stop(call)
    result
  end

  @doc "Starts the call. Its result is its exit reason, so none arrives after `stop/1`."
  @spec start((... -> term)) :: {pid, reference}
  def start(function),
    do: spawn_monitor(fn -> Process.exit(self(), {:returned, call(function)}) end)

  @doc "Returns the result once, and else `{:error, :timeout}`."
  @spec await({pid, reference}, timeout) :: term
  def await({_pid, monitor}, timeout) do
    receive do
      {:DOWN, ^monitor, _, _, {:returned, result}} -> result
      {:DOWN, ^monitor, _, _, reason} -> {:error, reason}
    after
      timeout -> {:error, :timeout}
    end
  end

  @spec stop({pid, reference}) :: true
  def stop({pid, monitor}) do
    Process.demonitor(monitor, [:flush])
    Process.exit(pid, :kill)
  end

  defp call(function) do
    function.()
  catch
    kind, reason -> {:error, Exception.format_banner(kind, reason, __STACKTRACE__)}
  end
end
