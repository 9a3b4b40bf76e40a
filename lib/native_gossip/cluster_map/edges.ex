defmodule NativeGossip.ClusterMap.Edges do
  @moduledoc false
  # The state of the link between each two nodes of a map, as its picture shows it.

  alias NativeGossip.ClusterMap
  alias NativeGossip.ClusterMap.HearingMatrix

  @typedoc "If it is `:one_way`, heartbeats only pass from `from` to `to`."
  @type t :: %{
          from: String.t(),
          to: String.t(),
          state:
            :healthy | :unknown | :not_connected | :no_answer | :one_way | :not_heard | :lossy
        }

  @doc """
  Returns an edge for each pair of these nodes, except for nodes that are gone. Its state is
  `:unknown` if neither node reported its connections.
  """
  @spec between(ClusterMap.t(), [ClusterMap.node_map()]) :: [t]
  def between(map, nodes) do
    present = Enum.filter(nodes, &(&1.lost_ms == nil))

    pairs =
      map
      |> HearingMatrix.matrix(present, present)
      |> Enum.concat()
      |> Map.new(&{{&1.from, &1.to}, &1})

    frozen = for %{status: :no_answer, name: name} <- present, do: name
    losses = Enum.filter(map.findings, &(&1.code == :lossy))
    harmless = by_common_seed(map.findings)

    for {{a, b}, pair} <- pairs, a < b do
      if {a, b} in harmless,
        do: %{from: a, to: b, state: :healthy},
        else: edge(pair, pairs[{b, a}], frozen, losses)
    end
  end

  # The pairs that are connected, and needn't hear each other. The lesser name comes first.
  defp by_common_seed(findings) do
    for %{code: :apart, level: :info, nodes: [node | others]} <- findings,
        other <- others,
        into: MapSet.new(),
        do: {node, other}
  end

  defp edge(%{from: a, to: b} = pair, opposite, frozen, losses) do
    cond do
      pair.connected == nil -> %{from: a, to: b, state: :unknown}
      not pair.connected -> %{from: a, to: b, state: :not_connected}
      a in frozen or b in frozen -> %{from: a, to: b, state: :no_answer}
      pair.hearing == :deaf and opposite.hearing == :heard -> %{from: a, to: b, state: :one_way}
      pair.hearing == :heard and opposite.hearing == :deaf -> %{from: b, to: a, state: :one_way}
      pair.hearing == :deaf or opposite.hearing == :deaf -> %{from: a, to: b, state: :not_heard}
      Enum.any?(losses, &about?(&1, a, b)) -> %{from: a, to: b, state: :lossy}
      true -> %{from: a, to: b, state: :healthy}
    end
  end

  # A finding that blames a third node is about the links to that node, so it doesn't count for
  # this one.
  defp about?(finding, a, b) do
    a in finding.nodes and b in finding.nodes and Enum.all?(finding.faulty, &(&1 in [a, b]))
  end
end
