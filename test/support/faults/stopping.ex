defmodule NativeGossip.Test.Faults.Stopping do
  @moduledoc """
  A VM that runs an application with a topology on `GOSSIP_PORT`. It prints `ready` once the loop
  is inside its NIF, then reads from stdin how to stop.

  It is an application, as whatever uses libcluster is: the VM stops its applications in order,
  and kills what belongs to none of them only when the distribution has ended.
  """
  use Application

  alias NativeGossip.Dev.{Await, Inside}

  @application :native_gossip_stopping

  @doc "For `NativeGossip.Dev.Beam.open/2`; it does not keep the start of the VM from ending."
  @spec main :: pid
  def main do
    spawn(fn ->
      try do
        run()
      catch
        kind, reason ->
          IO.puts(Exception.format(kind, reason, __STACKTRACE__))
          System.halt(1)
      end
    end)
  end

  @impl Application
  def start(_type, []) do
    spec = NativeGossip.Test.Topology.spec(String.to_integer(System.fetch_env!("GOSSIP_PORT")))
    Cluster.Supervisor.start_link([[lan: spec], [name: Inside]])
  end

  defp run do
    {:ok, _} = Application.ensure_all_started(:elixir)
    {:ok, _} = Application.ensure_all_started(:logger)
    # What is logged would go where "ready" is waited for.
    :ok = Logger.configure(level: :error)
    :ok = Inside.become(:"n@127.0.0.1")

    :ok =
      :application.load(
        {:application, @application,
         applications: [:kernel, :stdlib, :elixir, :logger, :libcluster, :native_gossip],
         mod: {__MODULE__, []}}
      )

    {:ok, _} = Application.ensure_all_started(@application)
    await_heartbeat()
    IO.puts("ready")
    end_by(IO.gets(""))
  end

  defp await_heartbeat do
    heard = &(&1 != nil and &1.echoed > 0)
    Await.until("the loop hears itself", fn -> Inside.counters(:lan) end, heard)
  end

  defp end_by("System.stop\n"), do: System.stop(7)
  defp end_by(":init.stop\n"), do: :init.stop()
  defp end_by("System.halt\n"), do: System.halt(7)

  # Told nothing, it is stopped by a signal; at the end of its input there is nobody to stop it.
  defp end_by("SIGTERM\n"), do: Process.sleep(:infinity)
  defp end_by(:eof), do: System.halt(1)
end
