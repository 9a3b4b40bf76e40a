defmodule NativeGossip.ClusterMap.HearingMatrix do
  @moduledoc false
  # How each node of a map sees each other one. A *link* is what one node reports about one of its
  # peers.

  alias NativeGossip.ClusterMap
  alias NativeGossip.Diagnosis.Thresholds

  @typedoc """
  How `from` sees `to`. If no heartbeats arrive, `hearing` is `:deaf` if `to` is known to send
  them, and `:silent` if it may not send at all. It is `:unknown` if `from` didn't report its
  peers. `connected` is nil if neither node reported its connections.
  """
  @type t :: %{
          from: String.t(),
          to: String.t(),
          hearing: hearing,
          link: map | nil,
          connected: boolean | nil
        }

  @type hearing :: :self | :heard | :deaf | :silent | :unknown

  @doc "How the nodes in `rows` see those in `columns`."
  @spec matrix(
          ClusterMap.t(),
          rows :: [ClusterMap.node_map()],
          columns :: [ClusterMap.node_map()]
        ) :: [[t]]
  def matrix(map, rows, columns) do
    senders = senders(map.nodes)
    connections = connections(map.nodes)

    for from <- rows do
      for to <- columns do
        %{
          from: from.name,
          to: to.name,
          hearing: hearing(from, to.name, senders),
          link: from.hears[to.name],
          connected: connected(connections, from.name, to.name)
        }
      end
    end
  end

  @doc "Whether a node has lately heard the node with this name."
  @spec hears?(ClusterMap.node_map(), name :: String.t()) :: boolean
  def hears?(node, name), do: Thresholds.recent?(node.hears[name][:heard_ms], node.interval_ms)

  @doc """
  Keeps the links to peers that are still running: those that were heard recently, and have
  neither left nor gone down since.
  """
  @spec live_links(links :: Enumerable.t(), interval_ms :: integer | nil) :: [map]
  def live_links(links, interval_ms) do
    Enum.filter(
      links,
      &(Thresholds.recent?(&1.heard_ms, interval_ms) and &1.state not in ~w(leaving left down))
    )
  end

  defp senders(nodes) do
    answered = for %{status: :answered, draining: false, name: name} <- nodes, do: name

    heard =
      for %{hears: %{} = links} = node <- nodes,
          link <- live_links(Map.values(links), node.interval_ms) do
        link.name
      end

    MapSet.new(answered ++ heard)
  end

  defp hearing(node, name, senders) do
    cond do
      node.name == name -> :self
      node.hears == nil -> :unknown
      hears?(node, name) -> :heard
      name in senders -> :deaf
      true -> :silent
    end
  end

  defp connections(nodes) do
    for node <- nodes,
        node.connected != nil,
        into: %{} do
      {node.name, MapSet.new(node.connected)}
    end
  end

  defp connected(connections, from, to) do
    case connections do
      %{^from => peers} -> to in peers
      %{^to => peers} -> from in peers
      %{} -> nil
    end
  end
end
