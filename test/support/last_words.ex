defmodule NativeGossip.Test.LastWords do
  @moduledoc """
  A child that calls a function when its application stops, as a server that finishes its work
  does.
  """
  use GenServer, shutdown: :infinity

  @spec start_link({module, atom, list}) :: GenServer.on_start()
  def start_link(call), do: GenServer.start_link(__MODULE__, call, name: __MODULE__)

  @impl true
  def init(call) do
    Process.flag(:trap_exit, true)
    {:ok, call}
  end

  @impl true
  def terminate(_reason, {module, function, arguments}), do: apply(module, function, arguments)
end
