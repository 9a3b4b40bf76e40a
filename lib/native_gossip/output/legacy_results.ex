defmodule NativeGossip.Output.LegacyResults do
  @moduledoc false
  # During a rolling upgrade, a node may print a status, report or map that an older version
  # produced. This module fills in the fields that such results lack. Where any default could be
  # untrue of the other node, the field is set to `:unknown`, and isn't printed.

  # The maps have the shapes of all versions, which the specs would otherwise have to list.
  @dialyzer :no_underspecs

  @status %{
    findings: [],
    unheard: [],
    repairs_off: [],
    repair_limits: [],
    cluster: :unknown,
    seeds: :unknown,
    authentication: :unknown
  }

  @spec status(map) :: map
  def status(status) do
    memberships = Enum.map(status.memberships, &Map.put_new(&1, :broadcast, nil))
    Map.merge(@status, %{status | memberships: memberships})
  end

  @doc """
  Converts the facts of a doctor's report to the current format. In the first version, they had no
  `status`, and described nodes and tests with other fields.
  """
  @spec facts(map) :: map
  def facts(%{status: status} = facts), do: %{facts | status: status(status)}

  def facts(%{options: options} = facts) do
    socket = %{target: {options.group, options.port}}
    status = %{node: facts.ours, socket: socket, last_refused: %{}, seeds: :unknown}

    nodes =
      for node <- facts.nodes,
          do: %{name: node.name, address: node.source, interface: List.first(node.interfaces)}

    Map.merge(facts, %{status: status, nodes: nodes, to: nil, answered: nil})
  end

  @spec cluster_map(map) :: map
  def cluster_map(map) do
    nodes = Enum.map(map.nodes, &Map.put_new(&1, :lost_ms, nil))
    findings = Enum.map(map.findings, &Map.merge(%{faulty: [], seen_by: []}, finding(&1)))
    %{map | nodes: nodes, findings: findings}
  end

  @doc "A finding of a doctor or a map. In the first version, it had a kind and no code."
  @spec finding(map) :: map
  def finding(%{code: _code} = finding), do: finding

  def finding(%{remedy: remedy} = finding),
    do: Map.merge(finding, %{code: finding.kind, fix: remedy})

  def finding(%{sentence: sentence} = finding) do
    level = if finding.note, do: :info, else: :warning
    Map.merge(finding, %{code: finding.kind, level: level, seen: sentence, fix: ""})
  end
end
