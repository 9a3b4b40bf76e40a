defmodule NativeGossip.ClusterMap.Reports do
  @moduledoc false
  # Merges the findings that the nodes report. Several nodes often see the same fault, and the map
  # shows it as one finding that blames the node with the fault.
  #
  # A report about exactly one other node concerns the *link* between the two. The node at the
  # other end may report the same problem. Findings with the tag `:own_fault` are the exception.

  alias NativeGossip.Output.Words
  alias NativeGossip.Output.Findings.Table

  @own_faults Table.tagged(:own_fault)
  @vague Table.tagged(:vague)
  @specific Table.codes(:connection) -- @vague

  @type report :: {reporter :: String.t(), finding :: map}

  @doc "Returns the findings, each with `seen_by` and `faulty`."
  @spec merge([report]) :: [map]
  def merge(reports) do
    {of_links, others} = reports |> without_vague() |> Enum.split_with(&(link(&1) != nil))
    merge_identical(others) ++ merge_links(of_links)
  end

  defp link({_reporter, %{code: code}}) when code in @own_faults, do: nil
  defp link({reporter, %{nodes: [other]}}), do: Enum.sort([reporter, other])
  defp link(_about_itself_or_a_pair), do: nil

  # Some nodes know the cause sooner than others. So a vague report is dropped if a specific one
  # is about the same nodes or the same link.
  defp without_vague(reports) do
    explained =
      reports
      |> Enum.filter(fn {_reporter, finding} -> finding.code in @specific end)
      |> Enum.flat_map(&subjects/1)
      |> MapSet.new()

    Enum.reject(reports, fn {_reporter, finding} = report ->
      finding.code in @vague and Enum.any?(subjects(report), &(&1 in explained))
    end)
  end

  defp subjects({_reporter, finding} = report), do: [finding.nodes, link(report)]

  # Merges reports that are equal apart from their advice. The advice is ignored because it
  # depends on the setup and the version of the node that reports.
  defp merge_identical(reports) do
    reports
    |> Enum.group_by(fn {_reporter, finding} -> Map.delete(finding, :fix) end)
    |> Enum.sort()
    |> Enum.map(fn {_seen, alike} ->
      {reporters, [finding | _]} = Enum.unzip(alike)
      own_fault? = finding.nodes == [] or finding.code in @own_faults
      faulty = if own_fault?, do: reporters, else: finding.nodes
      Map.merge(finding, %{seen_by: reporters, faulty: faulty})
    end)
  end

  defp merge_links(reports) do
    reports
    |> Enum.group_by(fn {_reporter, finding} -> finding.code end)
    |> Enum.flat_map(fn {_code, alike} -> merge_by_suspects(alike) end)
  end

  defp merge_by_suspects(reports) do
    links_per_node = links_per_node(Enum.map(reports, &link/1))

    reports
    |> Enum.group_by(&suspects(&1, links_per_node))
    |> Enum.sort()
    |> Enum.map(fn {suspects, reports} -> combine(reports, suspects) end)
  end

  defp links_per_node(links), do: links |> Enum.uniq() |> Enum.concat() |> Enum.frequencies()

  # Returns the nodes that may be causing a link's problem. If a node has the same problem on
  # several of its links, it is the suspect. If only this link has the problem, both ends are
  # suspects.
  defp suspects({reporter, %{nodes: [other]}} = report, links_per_node) do
    cond do
      links_per_node[reporter] > links_per_node[other] -> [reporter]
      links_per_node[other] > 1 or reporter == other -> [other]
      true -> link(report)
    end
  end

  # One of the findings stands for all, preferably one that names the suspect.
  defp combine(reports, suspects) do
    {reporters, findings} = Enum.unzip(reports)
    nodes = findings |> Enum.flat_map(& &1.nodes) |> Enum.uniq()
    example = Enum.find(findings, hd(findings), &(&1.nodes == suspects))
    faulty = if length(suspects) == 1, do: suspects, else: []

    Map.merge(example, %{
      nodes: nodes,
      seen: seen(example, faulty, nodes),
      seen_by: reporters,
      faulty: faulty
    })
  end

  # `example` is the finding that stands for all merged ones. If the node that reported it is
  # itself at fault, its text only names one of the affected peers, so the number of the others is
  # appended.
  defp seen(example, faulty, _nodes) when faulty in [[], example.nodes], do: example.seen

  defp seen(example, _faulty_reporter, nodes) do
    "#{example.seen}, and the same with #{Words.count(length(nodes) - 1, "more node")}"
  end

  # Decides which nodes to blame for each `:kept_apart` finding. Such a finding names two nodes,
  # one of which lost its connection to the other. If they can't reach each other, both are at
  # fault.
  #
  # But a node that keeps restarting causes the same finding, paired with each of its healthy
  # peers. So if one of the two appears in more pairs than the other, only that node is blamed.
  @spec blame_pairs(findings :: [map], nodes :: [map]) :: [map]
  def blame_pairs(findings, nodes) do
    counts = links_per_node(for %{code: :kept_apart, nodes: [_, _] = pair} <- findings, do: pair)

    Enum.map(findings, fn
      %{code: :kept_apart, nodes: [_, _] = pair} = finding ->
        %{finding | faulty: pair_suspects(pair, counts, nodes)}

      other ->
        other
    end)
  end

  defp pair_suspects([one, other] = pair, counts, nodes) do
    cond do
      counts[one] != counts[other] -> [Enum.max_by(pair, &counts[&1])]
      Enum.any?(nodes, &(&1.name in pair and rules_out_split?(&1, pair))) -> []
      true -> pair
    end
  end

  defp rules_out_split?(node, pair),
    do: node.status == :gone or Enum.any?(node.connected || [], &(&1 in pair))
end
