defmodule NativeGossip.Topology.Supervisor do
  @moduledoc false
  # The processes that work for one strategy. Helpers restart without a break in the heartbeats. The loop doesn't: after
  # a panic its Rust state can't be trusted, so its end stops this supervisor, and the strategy with it.

  use Supervisor

  alias NativeGossip.Topology.{Directory, Loop, Reporter}

  @spec start_link(Directory.entry(), helpers :: [{module, term}]) :: Supervisor.on_start()
  def start_link(entry, helpers), do: Supervisor.start_link(__MODULE__, {entry, helpers})

  @impl true
  def init({entry, helpers}) do
    loop = Map.merge(Loop.child_spec(entry), %{restart: :temporary, significant: true})
    children = [{Reporter, entry}, loop | helpers]

    {:ok, {flags, children}} =
      Supervisor.init(children, strategy: :one_for_one, max_restarts: 100)

    # Supervisor.init/2 only takes this option since Elixir 1.15.
    {:ok, {Map.put(flags, :auto_shutdown, :any_significant), children}}
  end
end
