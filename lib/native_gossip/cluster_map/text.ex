defmodule NativeGossip.ClusterMap.Text do
  @moduledoc false
  # A map for a terminal: a row for each node, then the findings.

  import NativeGossip.Output.Words

  alias NativeGossip.ClusterMap
  alias NativeGossip.ClusterMap.{HearingMatrix, Outline}

  # The last column has no title. It holds a remark about the node, such as "not asked".
  @titles ["node", "connected to", "hears", "on", "worst loss", ""]

  # A longer name loses its middle, because the names of pods only differ at their end.
  @longest_name 72
  @end_of_name 24

  @spec text(ClusterMap.t()) :: String.t()
  def text(map) do
    sections = Enum.map(Outline.sections(map), &section/1)
    Enum.join([Outline.summary(map), table(map) | sections], "\n\n")
  end

  defp table(map) do
    nodes = Outline.nodes(map)
    present = Enum.reject(map.nodes, &(&1.status == :gone))
    names = shown_names(map.nodes)
    matrix = HearingMatrix.matrix(map, nodes, present)
    rows = Enum.zip_with(nodes, matrix, &row(map, &1, &2, names))
    Enum.join(columns([@titles | rows]), "\n")
  end

  defp row(map, node, pairs, names) do
    others = for pair <- pairs, pair.hearing != :self, do: %{pair | to: names[pair.to]}
    links = for %{hearing: :heard, link: link} <- others, do: link
    {_condition, remark} = Outline.condition(map, node)

    [
      names[node.name],
      connected(node, others),
      heard(node, others),
      interfaces(links),
      worst_loss(links),
      remark
    ]
  end

  # Names stay whole if they would otherwise look alike.
  defp shown_names(nodes) do
    groups = Enum.group_by(nodes, &shorten(printable(&1.name)), & &1.name)

    for {short, names} <- groups, name <- names, into: %{} do
      {name, if(names == [name], do: short, else: printable(name))}
    end
  end

  defp shorten(name) do
    if String.length(name) > @longest_name do
      ending = "..." <> String.slice(name, -@end_of_name, @end_of_name)
      String.slice(name, 0, @longest_name - String.length(ending)) <> ending
    else
      name
    end
  end

  defp connected(%{status: :gone}, _pairs), do: "none"

  defp connected(_node, pairs) do
    if Enum.any?(pairs, &(&1.connected == nil)), do: "unknown", else: share(pairs, & &1.connected)
  end

  defp heard(%{hears: nil}, _pairs), do: "unknown"
  defp heard(_node, pairs), do: share(pairs, &(&1.hearing == :heard))

  defp share(pairs, included?) do
    case Enum.split_with(pairs, included?) do
      {[], _excluded} -> "none"
      {_included, []} -> "all"
      {_included, [excluded]} -> "all but #{excluded.to}"
      {included, _excluded} -> "#{length(included)} of #{length(pairs)}"
    end
  end

  defp interfaces(links) do
    case known_values(links, :interface) do
      [] -> ""
      names -> list(Enum.uniq(names))
    end
  end

  defp worst_loss(links) do
    case known_values(links, :loss) do
      [] -> ""
      losses -> "#{round(Enum.max(losses))} %"
    end
  end

  defp known_values(links, field), do: links |> Enum.map(& &1[field]) |> Enum.reject(&is_nil/1)

  defp section({heading, items}), do: Enum.join([heading | Enum.map(items, &item/1)], "\n- ")

  defp item(%{} = finding), do: Outline.seen_by(finding) <> finding.sentence
  defp item(text), do: text
end
