defmodule Cluster.Strategy.Epmd do
  @moduledoc """
  A stand-in for libcluster's strategy with a fixed list of `hosts`, for nodes that run another
  strategy than ours. It dials them once, at its start.
  """
  use Cluster.Strategy

  @impl true
  def start_link([state]) do
    hosts = Keyword.get(state.config, :hosts, [])
    Cluster.Strategy.connect_nodes(state.topology, state.connect, state.list_nodes, hosts)
    :ignore
  end
end
