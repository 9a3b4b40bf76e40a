defmodule NativeGossip.ClusterMap.Reports do
  @moduledoc false
  # Merges the findings that the nodes report, so that one fault is one finding, at the node that has it.

  alias NativeGossip.Diagnosis.Table
  alias NativeGossip.Output.Words

  @vague [:not_connected, :unknown, :kept_apart]
  @obstacles Table.codes(:connection) -- @vague

  @typedoc "A finding with the node that reports it."
  @type report :: {by :: String.t(), finding :: map}

  @doc "Returns the findings, each with `seen_by` and `faulty`."
  @spec merge([report]) :: [map]
  def merge(reports) do
    {of_links, others} = reports |> without_vague() |> Enum.split_with(&link/1)
    alike = Enum.group_by(others, &elem(&1, 1), &elem(&1, 0))

    for({finding, by} <- Enum.sort(alike), do: Map.merge(finding, at(finding.nodes, by))) ++
      Enum.flat_map(Enum.group_by(of_links, &elem(&1, 1).code), &blame(elem(&1, 1)))
  end

  defp at([], by), do: %{seen_by: by, faulty: by}
  defp at(nodes, by), do: %{seen_by: by, faulty: nodes}

  defp link({by, %{nodes: [other]}}), do: Enum.sort([by, other])
  defp link(_about_itself_or_a_pair), do: nil

  # Some nodes know the obstacle sooner than others.
  defp without_vague(reports) do
    known =
      for {_, %{code: code} = it} = report when code in @obstacles <- reports,
          do: [it.nodes, link(report)]

    known = MapSet.new(Enum.concat(known))

    Enum.reject(reports, fn {_by, finding} = report ->
      finding.code in @vague and (finding.nodes in known or link(report) in known)
    end)
  end

  # A problem on several links of one node is that node's. With only one link, either end may have it.
  defp blame(reports) do
    links = reports |> Enum.map(&link/1) |> Enum.uniq() |> Enum.concat() |> Enum.frequencies()

    reports
    |> Enum.group_by(fn {by, %{nodes: [other]}} = report ->
      cond do
        links[by] > links[other] -> [by]
        links[other] > 1 or by == other -> [other]
        true -> link(report)
      end
    end)
    |> Enum.sort()
    |> Enum.map(fn {place, reports} -> combine(place, reports) end)
  end

  defp combine(place, reports) do
    {by, findings} = Enum.unzip(reports)
    nodes = findings |> Enum.flat_map(& &1.nodes) |> Enum.uniq()
    finding = Enum.find(findings, hd(findings), &(&1.nodes == place))
    faulty = if match?([_node], place), do: place, else: []
    more = Words.count(length(nodes) - 1, "more node")

    likewise =
      if faulty == [] or finding.nodes == faulty, do: "", else: ", and the same with #{more}"

    Map.merge(finding, %{
      nodes: nodes,
      seen: finding.seen <> likewise,
      seen_by: by,
      faulty: faulty
    })
  end
end
