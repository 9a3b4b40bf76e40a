defmodule NativeGossip.Application do
  @moduledoc false
  use Application

  alias NativeGossip.Output.Log

  @impl true
  def start(_type, _args) do
    # Outside a release, the first attempt to connect would wait 10 ms for these to load.
    _ = :code.ensure_modules_loaded([Node, MapSet, Enumerable.MapSet])
    :ok = Log.attach()
    _ = Log.add_filter()

    Supervisor.start_link([NativeGossip.Diagnosis.Witness],
      strategy: :one_for_one,
      name: __MODULE__
    )
  end

  # Another version that is started in its place may have other events.
  @impl true
  def stop(_state) do
    _ = Log.remove_filter()
    Log.detach()
  end
end
