defmodule NativeGossip.Topology.Supervisor do
  @moduledoc false
  # Supervises the processes of one strategy. A helper that crashes is restarted, and the
  # heartbeats continue meanwhile. The `Loop` is never restarted, because its Rust state can't be
  # trusted after a panic. If it ends, this supervisor stops, and so does the strategy.

  # Erlang's behaviour, because Elixir's `Supervisor` only has `auto_shutdown` since 1.15.
  @behaviour :supervisor

  alias NativeGossip.Topology.{Entry, Loop, Reporter, Seeds}

  @doc """
  `more` lists further helpers to start. The caller passes them in because they belong to higher
  layers, which `topology/` must not depend on. Each child gets the entry as its argument.
  """
  @spec start_link(Entry.t(), more :: [module]) :: Supervisor.on_start()
  def start_link(entry, more), do: Supervisor.start_link(__MODULE__, {entry, more})

  @impl true
  def init({entry, more}) do
    loop = Map.merge(Loop.child_spec(entry), %{restart: :temporary, significant: true})
    seeds = if entry.options.seeds == [], do: [], else: [Seeds]
    helpers = for module <- seeds ++ more, do: module.child_spec(entry)
    flags = %{intensity: 100, period: 5, auto_shutdown: :any_significant}
    {:ok, {flags, [Reporter.child_spec(entry), loop | helpers]}}
  end
end
