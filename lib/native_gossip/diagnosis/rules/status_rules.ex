defmodule NativeGossip.Diagnosis.Rules.StatusRules do
  @moduledoc false
  # Turns the present state of a topology into findings, for the status, the doctor and the map.
  # The core has decided which peers have a problem.

  alias NativeGossip.{Finding, Otp, Probe, Status}
  alias NativeGossip.Diagnosis.{Causes, Thresholds}
  alias NativeGossip.Diagnosis.Probe.Evidence
  alias NativeGossip.Diagnosis.Rules.EventRules
  alias NativeGossip.Output.Findings.Table
  alias NativeGossip.Topology.{AloneCheck, Event, Setup}
  alias NativeGossip.Util.Address

  @typedoc """
  What the core says is wrong with a peer. A problem of the connection also has the result of its
  last `probe`, or nil.
  """
  @type problem :: %{:problem => atom, :peer => map, optional(atom) => term}

  @typedoc "The problems of connections, `:unreachable` or `:unstable`, by the name of the peer."
  @type failing :: %{String.t() => problem}

  @typedoc """
  What is known besides the status. `problems` are those of heartbeats, and `hidden` names hidden
  peers.
  """
  @type facts :: %{
          failing: failing,
          problems: [problem],
          hidden: [String.t()],
          twin: %{source: Status.socket_address(), waiting: boolean} | nil,
          setup: Setup.t(),
          alone?: boolean,
          names_used_up?: boolean,
          probes?: boolean
        }

  @of_seeds Table.tagged(:seeds)
  @optional Table.tagged(:optional)

  @doc "The open findings of a topology. `warnings` are the events that still apply."
  @spec of_topology(Status.t(), facts, [Event.t()]) :: [Finding.t()]
  def of_topology(status, %{setup: setup} = facts, warnings) do
    events = fault_events(status, facts) ++ refusal_events(status, facts) ++ warnings

    findings =
      Enum.concat([
        Enum.flat_map(events, &List.wrap(EventRules.of_event(&1, setup))),
        of_twin(facts.twin, status.node, setup),
        Enum.flat_map(Map.values(facts.failing), &of_connection(&1, facts)),
        Enum.map(facts.problems, &of_heartbeats(&1, setup)),
        Enum.map(hidden_names(facts.hidden), &Finding.new(:hidden, [node: &1], setup))
      ])

    Finding.sort(if facts.alone?, do: add_alone(findings, status, setup), else: findings)
  end

  # Faults of multicast are harmless if the seeds work instead. That can't be assumed for a loop
  # without a node name, such as the doctor's own, because it sends nothing to the seeds.
  defp fault_events(status, facts) do
    seeds_suffice? = facts.setup.seeds? and not facts.alone? and status.node != nil
    Enum.map(status.faults, &Event.fault(&1, seeds_suffice?))
  end

  defp refusal_events(status, facts) do
    recent =
      Map.filter(status.last_refused, fn {_cause, last} ->
        Thresholds.recent?(last.ms, status.interval_ms)
      end)

    # Packets from a twin (another node with this node's name) are normally left to `of_twin/2`.
    # But the core tracks no twins for a name like `a@127.0.0.1`, which means another node on each
    # host. If such a node is alone, only the refused packets explain why, so they are all kept.
    all? = facts.alone? and Address.loopback_name?(status.node)

    for {cause, last} <- recent, all? or not from_twin?(cause, recent) do
      fields = %{cause: cause, alone: facts.alone?, names_used_up: facts.names_used_up?}
      fields = Map.put(fields, :heartbeat_form, status.heartbeat_form)
      Event.refusal(Map.merge(last, fields), facts.setup)
    end
  end

  # A *twin* is another node with this node's name. The core knows whether the twin is still
  # there, and `of_twin/2` reports that, so the twin's refused packets need no finding. This
  # includes packets from its host that were refused as `:replayed`, because a twin's first
  # heartbeat may look like a recording.
  defp from_twin?(:twin, _last_refused), do: true

  defp from_twin?(:replayed, %{replayed: %{source: {host, _}}, twin: %{source: {host, _}}}) do
    true
  end

  defp from_twin?(_cause, _last_refused), do: false

  defp of_twin(nil, _node, _setup), do: []

  defp of_twin(twin, node, setup) do
    [Finding.new(:name_shared, [node: node], setup), Finding.new(:twin, twin, setup)]
  end

  # `probe` is nil until a probe has looked for the cause. If probes are enabled, an unstable
  # connection isn't reported before then. The core can't see what ends the connection, and it may
  # be a healthy one that `global` closes because two other nodes can't reach each other.
  defp of_connection(%{probe: nil, problem: :unstable}, %{probes?: true}), do: []

  defp of_connection(%{probe: nil, problem: :unstable, peer: %{name: name}}, facts) do
    of_probe(Probe.without_steps(String.to_atom(name)), facts.failing, facts.setup)
  end

  defp of_connection(%{probe: nil, peer: %{name: name}}, facts) do
    {_proven, said} = Causes.last_attempt(name)
    [Evidence.append(Finding.new(:not_connected, [node: name, said: said], facts.setup))]
  end

  defp of_connection(%{probe: result}, facts), do: of_probe(result, facts.failing, facts.setup)

  defp of_heartbeats(%{problem: :clock, peer: peer}, setup) do
    EventRules.of_event({:clock_off, %{node: peer.name, off_ms: peer.clock_ms}}, setup)
  end

  defp of_heartbeats(%{problem: :lossy, peer: peer} = problem, setup) do
    Finding.new(:lossy, [node: peer.name] ++ Thresholds.loss_facts(problem, peer.name), setup)
  end

  # `by_seeds?` selects the advice for heartbeats that arrive by unicast. That can apply even if
  # this node has no seeds: a peer whose multicast has never arrived may list this host as a seed.
  defp of_heartbeats(%{problem: :fell_silent, peer: peer} = problem, setup) do
    by_seeds? = setup.seeds? or not problem.in_group
    Finding.new(:fell_silent, [node: peer.name, by_seeds?: by_seeds?], setup)
  end

  defp of_heartbeats(%{problem: code, peer: peer}, setup),
    do: Finding.new(code, [node: peer.name], setup)

  # If this node is hidden, all its peers look hidden too. The finding is then about this node.
  defp hidden_names([]), do: []

  defp hidden_names(peers), do: if(Otp.hidden?(), do: ["#{node()}"], else: peers)

  @doc """
  Returns the finding of a probe in a list, or an empty list if the result is only a side effect
  of another problem (see `side_effect?/2`).
  """
  @spec of_probe(Probe.Result.t(), failing :: map, Setup.t()) :: [Finding.t()]
  def of_probe(result, failing, setup) do
    if side_effect?(result, failing), do: [], else: [Probe.finding(result, setup)]
  end

  @doc "Whether `global` only closes this connection because we can't reach another node."
  @spec side_effect?(Probe.Result.t(), failing :: map) :: boolean
  def side_effect?(result, failing) do
    result.cause == :kept_apart and Enum.any?(Map.values(failing), &(&1.problem == :unreachable))
  end

  @doc """
  Adds that no other node is heard, unless a finding already explains why. `blocked` names further
  interfaces on which multicast fails, besides those in the status.
  """
  @spec add_alone([Finding.t()], Status.t(), Setup.t(), blocked :: [String.t()]) :: [Finding.t()]
  def add_alone(findings, status, setup, blocked \\ []) do
    facts = [
      blocked: Enum.uniq(AloneCheck.blocked(status) ++ blocked),
      broadcasts_refused: AloneCheck.broadcasts_refused?(status),
      local_only?: Enum.any?(findings, &(&1.code == :local_only)),
      joined_loopback?: not setup.seeds? and AloneCheck.joined_loopback?(status),
      own_seeds?: AloneCheck.own_seeds?(status),
      unused: AloneCheck.unused(status)
    ]

    if Enum.all?(findings, &(advice?(&1) or &1.code == :start_held)),
      do: [Finding.new(:alone, facts, setup) | findings],
      else: findings
  end

  @doc """
  Returns the findings that most likely explain why nodes are missing.

  If the most important finding names a node, only that one is returned. A finding without a node
  is less certain, because it may be about packets from outside the cluster. The result then has
  up to two findings: the first about the seeds, and the first about anything else.
  """
  @spec likeliest_causes([Finding.t()]) :: [Finding.t()]
  def likeliest_causes(findings) do
    case findings |> Enum.filter(&keeps_nodes_away?/1) |> Finding.sort() do
      [%{nodes: [_ | _]} = first | _] -> [first]
      causes -> Enum.uniq_by(causes, &(&1.code in (Table.tagged(:lone) ++ @of_seeds)))
    end
  end

  defp keeps_nodes_away?(%{code: code}) when code in @of_seeds, do: true
  defp keeps_nodes_away?(%{code: :start_held}), do: false
  defp keeps_nodes_away?(%{code: :local_only, level: level}), do: level == :warning
  defp keeps_nodes_away?(%{nodes: []} = finding), do: not advice?(finding)
  defp keeps_nodes_away?(%{nodes: nodes}), do: nodes -- Enum.map(Node.list(), &to_string/1) != []

  @doc "Whether a finding is about the setup, and doesn't keep nodes from meeting by itself."
  @spec advice?(%{:code => atom, :level => atom, optional(atom) => term}) :: boolean
  def advice?(%{code: code, level: level}) when code in @optional, do: level == :info
  def advice?(%{code: code}), do: code in Table.codes(:config)
end
