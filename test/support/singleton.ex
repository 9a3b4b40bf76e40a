defmodule NativeGossip.Test.Singleton do
  @moduledoc """
  A child for every node. One of them leads, under a global name, and another takes over when it
  stops.
  """
  use GenServer

  @spec start_link(term) :: GenServer.on_start()
  def start_link(_), do: GenServer.start_link(__MODULE__, [], name: __MODULE__)

  @doc "`:led_twice` means that `global` has found a second leader beside this one."
  @spec role() :: :leading | :following | :led_twice
  def role, do: :sys.get_state(__MODULE__)

  @impl true
  def init([]), do: {:ok, compete()}

  @impl true
  def handle_info({:DOWN, _monitor, _, _, _}, :following), do: {:noreply, compete()}
  def handle_info({:global_name_conflict, _name, _other}, _role), do: {:noreply, :led_twice}

  defp compete do
    case :global.register_name(__MODULE__, self(), &:global.notify_all_name/3) do
      :yes -> :leading
      :no -> follow(:global.whereis_name(__MODULE__))
    end
  end

  defp follow(:undefined), do: compete()

  defp follow(leader) do
    Process.monitor(leader)
    :following
  end
end
