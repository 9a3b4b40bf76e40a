defmodule NativeGossip.Topology.Supervisor do
  @moduledoc false
  # The processes that work for one strategy. Helpers restart without a break in the heartbeats. The loop doesn't: after
  # a panic its Rust state can't be trusted, so its end stops this supervisor, and the strategy with it.

  # Before Elixir 1.15, `Supervisor` has no `auto_shutdown`.
  @behaviour :supervisor

  alias NativeGossip.Topology.{Directory, Loop, Reporter}

  @spec start_link(Directory.entry(), helpers :: [{module, term}]) :: Supervisor.on_start()
  def start_link(entry, helpers), do: Supervisor.start_link(__MODULE__, {entry, helpers})

  @impl true
  def init({entry, helpers}) do
    loop = Map.merge(Loop.child_spec(entry), %{restart: :temporary, significant: true})
    children = Enum.map([{Reporter, entry}, loop | helpers], &Supervisor.child_spec(&1, []))
    {:ok, {%{intensity: 100, period: 5, auto_shutdown: :any_significant}, children}}
  end
end
