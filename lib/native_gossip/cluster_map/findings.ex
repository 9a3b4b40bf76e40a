defmodule NativeGossip.ClusterMap.Findings do
  @moduledoc false
  # The findings of a map: those that the nodes report, and those of the `Comparison`. Where both
  # describe one problem, the one that says more stays.

  alias NativeGossip.{ClusterMap, Finding}
  alias NativeGossip.ClusterMap.{Answer, Comparison, HearingMatrix, Reports}
  alias NativeGossip.Output.Words
  alias NativeGossip.Output.Findings.Table
  alias NativeGossip.Topology.Setup

  @of_unmet_nodes Table.tagged(:unmet)

  @spec of(ClusterMap.t(), answers :: %{String.t() => Answer.t()}) :: [ClusterMap.finding()]
  def of(map, answers) do
    answered = Enum.filter(map.nodes, &(&1.status in [:answered, :no_topology]))
    present = Enum.reject(map.nodes, &(&1.status == :gone))
    rows = HearingMatrix.matrix(map, answered, present)

    reported =
      answered
      |> Enum.zip_with(rows, &reports(&1, answers[&1.name], &2, present))
      |> Enum.concat()
      |> Reports.merge()
      |> Reports.blame_pairs(map.nodes)

    to_finding = &to_finding(&1, answers, map.node)

    of_hearing =
      rows
      |> Enum.concat()
      |> Comparison.of_hearing()
      |> Enum.map(to_finding)
      |> Enum.reject(&explained?(&1, reported))

    compared =
      (of_hearing ++ Enum.map(Comparison.of_missing_answers(map), to_finding))
      |> Enum.map(&blame_flag(&1, answers))
      |> Enum.map(&excuse_common_seed(&1, answers))
      |> Enum.map(&attribute/1)

    (reported ++ compared)
    |> Enum.map(&to_public/1)
    |> Finding.sort()
  end

  # The advice has to fit the setup of the node that the finding is about. If that node didn't
  # report its setup, assume that it is set up like the node that asked for the map.
  defp to_finding({code, facts}, answers, asker) do
    usual = Answer.setup(answers[asker], %Setup{})
    Finding.new(code, facts, Answer.setup(answers[facts[:node]], usual))
  end

  ## What the nodes report

  defp reports(node, answer, pairs, present) do
    for finding <- answer.findings, not superseded?(finding, pairs, present) do
      {node.name, Map.take(finding, [:code, :level, :nodes, :seen, :fix])}
    end
  end

  # With other nodes in the map, the comparison says more than a node's own `:alone` or
  # `:fell_silent`.
  defp superseded?(%{code: :alone}, _pairs, present), do: length(present) > 1

  defp superseded?(%{code: :fell_silent, nodes: [peer]}, pairs, present) do
    frozen? = Enum.any?(present, &(&1.name == peer and &1.status == :no_answer))
    frozen? or Enum.any?(pairs, &(&1.to == peer and &1.hearing == :deaf))
  end

  defp superseded?(_finding, _pairs, _present), do: false

  ## What the comparison shows

  # Whether a finding that a node reported already explains this finding of the comparison. It
  # does if `global` keeps the same two nodes apart, or if the nodes involved have a fault on
  # their host.
  defp explained?(%{code: :apart, nodes: pair}, reported) do
    Enum.any?(reported, &(&1.code == :kept_apart and &1.nodes == pair))
  end

  defp explained?(%{nodes: nodes}, reported) do
    Enum.any?(reported, &(&1.code in Table.codes(:host) and nodes -- &1.faulty == []))
  end

  # Nodes that only share a seed don't hear each other, which is normal: `global` connects them
  # anyway. They only stay apart if a kernel flag such as `connect_all false` prevents that. So if
  # one of the nodes reports such a flag, its advice replaces the one about firewalls and
  # switches.
  defp blame_flag(%{code: code, nodes: names} = finding, answers) when code in @of_unmet_nodes do
    flags =
      for name <- names,
          %{code: :no_introductions} = flag <- answers[name][:findings] || [],
          do: flag

    case flags do
      [] -> finding
      [flag | _] -> %{finding | seen: "#{finding.seen}: #{flag.seen}", fix: flag.fix}
    end
  end

  defp blame_flag(finding, _answers), do: finding

  # Nodes that hear all their seeds, and not each other, only have a common seed. That is no fault
  # as long as they are connected.
  defp excuse_common_seed(%{code: :apart, nodes: [node | others] = names} = finding, answers) do
    if Enum.all?(names, &answers[&1].seeds_answer) and others -- answers[node].connected == [],
      do: %{finding | level: :info, fix: "Nothing to do, since they meet through a common seed"},
      else: finding
  end

  defp excuse_common_seed(finding, _answers), do: finding

  # Among several nodes, a comparison can't tell which one has the problem. So only a finding
  # about one node blames it.
  defp attribute(%{nodes: [node]} = finding) do
    Map.merge(finding, %{seen_by: [], faulty: [node]})
  end

  defp attribute(finding), do: Map.merge(finding, %{seen_by: [], faulty: []})

  defp to_public(finding) do
    %{
      code: finding.code,
      level: finding.level,
      seen: finding.seen,
      fix: finding.fix,
      seen_by: Enum.uniq(finding.seen_by),
      faulty: if(finding.level == :warning, do: Enum.uniq(finding.faulty), else: []),
      nodes: Enum.uniq(finding.seen_by ++ finding.nodes),
      sentence: Words.printable(Finding.sentence(finding))
    }
  end
end
