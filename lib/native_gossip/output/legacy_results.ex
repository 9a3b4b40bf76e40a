defmodule NativeGossip.Output.LegacyResults do
  @moduledoc false
  # During a rolling upgrade, one node prints the results of another. This fills in the fields
  # that earlier versions lack. If a default would be a claim about that node, the field is
  # `:unknown`, which prints nothing.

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
  The facts of a doctor's report. The first version had no status, and other details about nodes
  and tests.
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
