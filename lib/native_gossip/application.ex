defmodule NativeGossip.Application do
  @moduledoc false
  use Application

  alias NativeGossip.Telemetry
  alias NativeGossip.Diagnosis.{HeldStart, Witness}
  alias NativeGossip.Repair.{GlobalGuard, NameConfirmations, Sockets}
  alias NativeGossip.Topology.LogFilter

  @impl true
  def start(_type, _args) do
    # Outside a release, the first attempt to connect would wait 10 ms for these to load.
    _ = :code.ensure_modules_loaded([Node, MapSet, Enumerable.MapSet])
    :ok = Telemetry.attach_log()
    _ = LogFilter.add()
    _table = HeldStart.new()

    Supervisor.start_link([Witness, GlobalGuard, NameConfirmations],
      strategy: :one_for_one,
      name: __MODULE__
    )
  end

  @impl true
  def prep_stop(state) do
    :ok = Sockets.before_vm_ends()
    state
  end

  # Detaches the log handler, so that the new version attaches its own after a hot upgrade. That
  # version may emit other events.
  @impl true
  def stop(_state) do
    _ = LogFilter.remove()
    Telemetry.detach_log()
  end
end
