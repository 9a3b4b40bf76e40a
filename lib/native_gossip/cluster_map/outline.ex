defmodule NativeGossip.ClusterMap.Outline do
  @moduledoc false
  # What the text and the HTML of a map both say.

  import NativeGossip.Output.Words

  alias NativeGossip.ClusterMap

  # The most nodes to show. The HTML has a table of peers for each node, so 200 nodes make 40,000
  # rows, which browsers can still open.
  @drawn 200

  # Findings shown for each code. The JSON has all.
  @shown 10

  @doc """
  The nodes to show, by name. If there are too many, the asking node, lost nodes and those with
  warnings take priority.
  """
  @spec nodes(ClusterMap.t()) :: [ClusterMap.node_map()]
  def nodes(map) do
    warned = for %{level: :warning} = finding <- map.findings, name <- finding.nodes, do: name
    warnings_per_node = Enum.frequencies(warned)

    map.nodes
    |> Enum.filter(&shown?/1)
    |> Enum.sort_by(&priority(&1, map.node, warnings_per_node), :desc)
    |> Enum.take(@drawn)
    |> Enum.sort_by(& &1.name)
  end

  # Compared from left to right, and true is greater than false.
  defp priority(node, asker, warnings_per_node) do
    {node.name == asker, node.lost_ms != nil, Map.get(warnings_per_node, node.name, 0)}
  end

  defp shown?(node), do: node.status != :gone or node.lost_ms != nil

  @spec summary(ClusterMap.t()) :: String.t()
  def summary(map) do
    total = Enum.count(map.nodes, &shown?/1)
    lost = Enum.count(map.nodes, &(&1.lost_ms != nil))
    answered = Enum.count(map.nodes, &(&1.status == :answered))
    gone = if lost > 0, do: ", #{lost} gone", else: ""
    drawn = if total > @drawn, do: ", #{@drawn} drawn", else: ""

    printable(
      "#{map.topology}: #{count(total, "node")}, #{answered} answered#{gone}#{drawn}. " <>
        "Asked by #{map.node}, #{DateTime.truncate(map.at, :second)}"
    )
  end

  @doc "Returns a node's condition, and the remark to show next to its name."
  @spec condition(ClusterMap.t(), ClusterMap.node_map()) ::
          {:healthy | :faulty | :lost | :unknown, String.t()}
  def condition(map, node) do
    codes =
      for finding <- map.findings, node.name in finding.faulty, uniq: true, do: "#{finding.code}"

    cond do
      codes != [] -> {:faulty, "has a finding: #{list(codes)}"}
      node.lost_ms != nil -> {:lost, "gone for #{span(node.lost_ms)}"}
      node.status == :not_asked -> {:unknown, "not asked"}
      true -> {:healthy, ""}
    end
  end

  @doc "The findings under their headings, the verdict first."
  @spec sections(ClusterMap.t()) :: [{String.t(), [ClusterMap.finding() | String.t()]}, ...]
  def sections(map) do
    {warnings, notes} = Enum.split_with(map.findings, &(&1.level == :warning))
    lost = Enum.count(map.nodes, &(&1.lost_ms != nil))

    verdict =
      cond do
        warnings != [] -> section("finding", warnings)
        lost > 0 -> {"No warnings, but #{count(lost, "node")} went away without a goodbye.", []}
        lone?(map) -> {"This node has no peers.", []}
        true -> {"Nothing wrong found.", []}
      end

    if notes == [], do: [verdict], else: [verdict, section("note", notes)]
  end

  defp lone?(map), do: Enum.count(map.nodes, &(&1.status != :gone)) == 1

  defp section(noun, findings) do
    items = findings |> Enum.chunk_by(& &1.code) |> Enum.flat_map(&shorten/1)
    {"#{count(length(findings), noun)}:", items}
  end

  defp shorten(findings) do
    case Enum.split(findings, @shown) do
      {all, []} -> all
      {first, rest} -> first ++ ["and #{length(rest)} more"]
    end
  end

  @doc "Says which nodes report a finding, in front of its sentence."
  @spec seen_by(ClusterMap.finding()) :: String.t()
  def seen_by(%{seen_by: []}), do: ""
  def seen_by(%{seen_by: nodes}) when length(nodes) <= 2, do: "on #{list(nodes)}: "
  def seen_by(%{seen_by: nodes}), do: "on #{length(nodes)} nodes: "
end
