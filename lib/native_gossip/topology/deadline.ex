defmodule NativeGossip.Topology.Deadline do
  @moduledoc false
  # For calls without a timeout of their own. `:inet.getaddr/3` is one: the native resolver ignores its timeout.

  @doc "Calls a function that may hang, raise or exit."
  @spec within(timeout, (... -> term)) :: term
  def within(timeout, function) do
    # The result is its exit reason, so none arrives after a timeout.
    {pid, monitor} = spawn_monitor(fn -> Process.exit(self(), {:returned, call(function)}) end)

    receive do
      {:DOWN, ^monitor, _, _, {:returned, result}} -> result
      {:DOWN, ^monitor, _, _, reason} -> {:error, reason}
    after
      timeout ->
        Process.exit(pid, :kill)
        Process.demonitor(monitor, [:flush])
        {:error, :timeout}
    end
  end

  defp call(function) do
    function.()
  catch
    kind, reason -> {:error, Exception.format_banner(kind, reason, __STACKTRACE__)}
  end
end
