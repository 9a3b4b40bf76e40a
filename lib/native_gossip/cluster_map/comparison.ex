defmodule NativeGossip.ClusterMap.Comparison do
  @moduledoc false
  # The findings that only appear when the answers of all nodes are compared: which nodes don't
  # hear each other, and which didn't answer.
  #
  # A pair is *deaf* if `from` gets no heartbeats from `to`, although `to` is known to send them.

  alias NativeGossip.ClusterMap
  alias NativeGossip.ClusterMap.HearingMatrix
  alias NativeGossip.Output.Words

  @typedoc "The code and the facts of a finding."
  @type observation :: {atom, keyword}

  @doc """
  Returns the findings about nodes that don't hear each other. They are grouped by node rather
  than listed by pair, because a cluster that is split in half has thousands of deaf pairs.
  """
  @spec of_hearing([HearingMatrix.t()]) :: [observation]
  def of_hearing(pairs) do
    deaf = only_in_deaf_pairs(pairs, :from)
    mute = only_in_deaf_pairs(pairs, :to)

    remaining =
      Enum.filter(pairs, &(&1.hearing == :deaf and &1.from not in deaf and &1.to not in mute))

    Enum.concat([
      Enum.map(deaf, &{:hears_nobody, node: &1}),
      Enum.map(mute, &{:heard_by_nobody, node: &1}),
      of_deaf_pairs(remaining, Map.new(pairs, &{{&1.from, &1.to}, &1.hearing}))
    ])
  end

  # The nodes that hear no other node (`:from`), or that no other node hears (`:to`). One deaf
  # pair doesn't show which end is at fault, so it takes two.
  defp only_in_deaf_pairs(pairs, pair_end) do
    pairs
    |> Enum.group_by(&Map.fetch!(&1, pair_end), & &1.hearing)
    |> Enum.filter(fn {_name, hearings} ->
      :heard not in hearings and Enum.count(hearings, &(&1 == :deaf)) >= 2
    end)
    |> Enum.map(fn {name, _hearings} -> name end)
    |> Enum.sort()
  end

  defp of_deaf_pairs(pairs, hearings) do
    code_and_node = fn pair ->
      opposite = hearings[{pair.to, pair.from}]
      {code(pair, opposite), pair.from}
    end

    pairs
    |> Enum.group_by(code_and_node, & &1.to)
    |> Enum.sort()
    |> Enum.flat_map(fn
      {{:duplicate, _node}, _others} -> []
      {{code, node}, others} -> [{code, node: node, others: others}]
    end)
  end

  # The code of a deaf pair depends on whether heartbeats pass in the opposite direction. If both
  # directions are deaf, only one of the two pairs is reported.
  defp code(_pair, :heard), do: :one_way
  defp code(pair, :deaf) when pair.from < pair.to, do: :apart
  defp code(_pair, :deaf), do: :duplicate
  defp code(_pair, _unknown), do: :not_heard

  @doc "Says why the peers of some nodes are unknown."
  @spec of_missing_answers(ClusterMap.t()) :: [observation]
  def of_missing_answers(map) do
    asker = Enum.find(map.nodes, &(&1.name == map.node))

    map.nodes
    |> Enum.filter(&needs_finding?(&1, asker))
    |> Enum.group_by(& &1.status)
    |> Enum.flat_map(fn {status, nodes} -> of_status(status, nodes, map) end)
  end

  defp needs_finding?(%{status: :answered}, _asker), do: false

  # If the asking node hears this node, its own findings already say why they aren't connected.
  defp needs_finding?(%{status: :not_asked, name: name}, asker) do
    not HearingMatrix.hears?(asker, name) and name not in List.wrap(asker.connected)
  end

  defp needs_finding?(_node, _asker), do: true

  defp of_status(:gone, nodes, _map) do
    for {lost_ms, names} <- Enum.group_by(nodes, & &1.lost_ms, & &1.name) do
      {:gone, others: names, since: since(lost_ms), lost_ms: lost_ms}
    end
  end

  defp of_status(:not_asked, nodes, map) do
    [{:not_asked, asker: map.node, others: Enum.map(nodes, & &1.name)}]
  end

  defp of_status(status, nodes, map) do
    for node <- nodes do
      {status, node: node.name, reason: node.reason, timeout_ms: map.timeout_ms}
    end
  end

  defp since(nil), do: nil
  defp since(lost_ms), do: " #{Words.span(lost_ms)} ago, without a goodbye"
end
