defmodule NativeGossip.Diagnosis.Rules do
  @moduledoc false
  # The rules that turn one node's facts into findings. The log applies them to events; status, doctor and map apply
  # them to the current state. The core decides which peers have a problem. Its thresholds are repeated here for the
  # facts of other nodes.

  alias NativeGossip.{Finding, Otp, Probe, Status}
  alias NativeGossip.Diagnosis.{Causes, Evidence, Table, Witness}
  alias NativeGossip.Options.Address
  alias NativeGossip.Output.Words
  alias NativeGossip.Topology.Event

  # See `recent` in pace.rs, and link.rs.
  @silent_intervals 6
  @shortest_silence_ms 30_000
  @lossy_percent 5
  @lossy_packets 3

  # While one pair can't connect, `global` cuts more often than this.
  @between_cuts_ms 15_000

  # How the heartbeats of a cluster with another secret are refused.
  @foreign [:undecryptable, :unsealed, :signature, :malformed]

  @doc "Whether something that happened this long ago still describes the present."
  @spec recent?(ago_ms :: integer | nil, interval_ms :: integer | nil) :: boolean
  def recent?(nil, _interval_ms), do: false

  def recent?(ago_ms, interval_ms),
    do: ago_ms <= max(@shortest_silence_ms, @silent_intervals * (interval_ms || 0))

  @spec lossy?(%{:received => term, :missing => term, optional(atom) => term}) :: boolean
  def lossy?(%{received: received, missing: missing}) do
    is_integer(received) and is_integer(missing) and missing >= @lossy_packets and
      100 * missing >= @lossy_percent * (received + missing)
  end

  @doc "The facts of a `:lossy` finding."
  @spec loss(%{:received => number, :missing => number, optional(atom) => term}, String.t()) ::
          [{:sender | :missing | :of, term}, ...]
  def loss(%{received: received, missing: missing}, sender),
    do: [sender: sender, missing: missing, of: received + missing]

  @spec level(Event.name(), fields :: map) :: :debug | :info | :warning
  def level(:packets_refused, %{cause: :doctor}), do: :info
  def level(:packets_refused, %{cause: cause, alone: false}) when cause in @foreign, do: :info
  def level(:packets_refused, %{cause: cause}), do: elem(Table.row(cause), 1)
  def level(:clock_moved, %{off_ms: 0}), do: :info
  def level(:cluster_awaited, fields) when fields.outcome == :ok when not fields.alive, do: :info

  def level(name, %{expected: true})
      when name in [:node_unnamed, :seed_unresolved, :fault_raised],
      do: :info

  def level(:option_warning, %{warning: :no_seeds}), do: :info

  def level(:option_warning, %{warning: :local_only} = fields),
    do: if(fields[:expected] == false, do: :warning, else: :info)

  def level(name, _fields), do: Event.describe(name).level

  @doc "The finding that an event reports, if any."
  @spec of_event(Event.t()) :: Finding.t() | nil
  def of_event({:packets_refused, %{cause: :doctor}}), do: nil

  def of_event({name, fields}) when name in [:packets_refused, :option_warning],
    do: %{Finding.new(fields[:cause] || fields.warning, fields) | level: level(name, fields)}

  def of_event({:fault_raised, fault}),
    do: %{Finding.new(fault.fault, explain(fault)) | level: level(:fault_raised, fault)}

  def of_event({:seed_unresolved, fields}),
    do: %{Finding.new(:seed_unresolved, fields) | level: level(:seed_unresolved, fields)}

  def of_event({:twin_awaited, fields}), do: Finding.new(:twin, Map.put(fields, :waiting, true))
  def of_event({:peer_unreachable, fields}), do: Finding.new(:not_connected, fields)
  def of_event({:connect_failed, fields}), do: Probe.finding(fields.probe)

  def of_event({name, fields}) when name in [:node_unnamed, :node_stopped],
    do: %{Finding.new(:not_alive) | level: level(name, fields)}

  def of_event({name, %{node: node, off_ms: off_ms}})
      when name in [:clock_off, :unproven, :clock_moved] and off_ms != 0,
      do: Finding.new(:clock, [node: node] ++ clock(off_ms))

  def of_event({name, fields})
      when name in [:name_shared, :cookie_weak, :seeds_cut],
      do: Finding.new(name, fields)

  def of_event(_event), do: nil

  defp explain(%{fault: :interface_missing, wanted: {_by, wanted}} = fault) do
    usable = Words.list(Address.interfaces(Address.family(fault.group)), &Words.interface/1)
    text = if fault.reason == :down, do: "it is down", else: "this host only has #{usable}"
    Map.merge(fault, %{wanted: wanted, text: text})
  end

  defp explain(%{fault: code, group: group} = fault)
       when code in [:no_interface, :loopback_only] do
    other_family = group |> Address.family() |> Address.other_family()

    usable? =
      &(not Address.loopback?(&1.address) and not Address.link_local?(&1.address) and
          :running in &1.flags)

    if Enum.any?(Address.interfaces(other_family), usable?),
      do: Map.put(fault, :host_family, other_family),
      else: fault
  end

  defp explain(fault), do: fault

  defp clock(off_ms),
    do: [off_ms: off_ms, direction: if(off_ms < 0, do: "behind", else: "ahead of")]

  @doc "The open findings of a topology. `warnings` are the events that still apply."
  @spec of_topology(Status.t(), facts :: map, [Event.t()]) :: [Finding.t()]
  def of_topology(status, facts, warnings) do
    faults = Enum.map(status.faults, &Event.fault(&1, facts.seeds? and not facts.alone?))
    events = faults ++ refusals(status, facts) ++ warnings

    # All connections of a hidden node are hidden.
    hidden = if facts.hidden != [] and Otp.hidden?(), do: ["#{node()}"], else: facts.hidden

    findings =
      Enum.flat_map(events, &List.wrap(of_event(&1))) ++
        of_twin(facts.twin, status.node) ++
        Enum.flat_map(Map.values(facts.failing), &of_failure(&1, facts.failing)) ++
        Enum.map(facts.problems, &Finding.new(&1.problem, [node: &1.peer.name] ++ facts(&1))) ++
        Enum.map(Enum.take(hidden, 32), &Finding.new(:hidden, node: &1))

    Finding.sort(if facts.alone?, do: alone(findings), else: findings)
  end

  defp of_failure(%{probe: nil, problem: :unstable}, _failing), do: []

  defp of_failure(%{probe: nil, peer: %{name: name}}, _failing) do
    {_proven, said} = Causes.get(name, :attempt) || {nil, nil}
    [Evidence.append(Finding.new(:not_connected, node: name, said: said))]
  end

  defp of_failure(%{probe: result}, failing), do: of_probe(result, failing)

  @doc "The finding of a probe, unless it is over or only follows from another one."
  @spec of_probe(Probe.Result.t(), failing :: map) :: [Finding.t()]
  def of_probe(result, failing) do
    over? =
      result.cause == :kept_apart and result.node in Node.list(:connected) and
        Witness.pair_apart(result.node, @between_cuts_ms) == nil

    if over? or effect?(result, failing), do: [], else: [Probe.finding(result)]
  end

  @doc "Whether `global` only closes this connection because we can't reach another node."
  @spec effect?(Probe.Result.t(), failing :: map) :: boolean
  def effect?(result, failing),
    do:
      result.cause == :kept_apart and
        Enum.any?(Map.values(failing), &(&1.problem == :unreachable))

  @doc "Adds that no other node is heard, unless a finding already explains why."
  @spec alone([Finding.t()]) :: [Finding.t()]
  def alone(findings),
    do: if(Enum.all?(findings, &advice?/1), do: [Finding.new(:alone) | findings], else: findings)

  @doc "Whether a finding is about the config, and doesn't keep nodes from meeting by itself."
  @spec advice?(%{:code => atom, :level => atom, optional(atom) => term}) :: boolean
  def advice?(%{code: code, level: level}) when code in [:local_only, :send_by, :no_echo],
    do: level == :info

  def advice?(%{code: code}), do: code in Table.codes(:config)

  defp of_twin(nil, _node), do: []
  defp of_twin(twin, node), do: [Finding.new(:name_shared, node: node), Finding.new(:twin, twin)]

  # The core knows better whether a twin is still there. Its first heartbeat may look like a recording.
  defp refusals(%{last_refused: refused} = status, facts) do
    twin = with %{source: {address, _port}} <- refused[:twin], do: address

    for {cause, %{source: {address, _port}} = last} <- refused,
        recent?(last.ms, status.interval_ms) and
          not (cause in [:twin, :replayed] and address == twin),
        do: {:packets_refused, Map.merge(last, %{cause: cause, alone: facts.alone?})}
  end

  defp facts(%{problem: :clock, peer: peer}), do: clock(peer.clock_ms)
  defp facts(%{problem: :lossy} = problem), do: loss(problem, problem.peer.name)
  defp facts(_problem), do: []
end
