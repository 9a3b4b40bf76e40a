defmodule NativeGossip.Diagnosis.Rules do
  @moduledoc false
  # The rules that turn one node's facts into findings, and every threshold. The log applies them to events; status,
  # doctor and map apply them to the current state.

  alias NativeGossip.{Events, Finding, Peer, Probe, Status}
  alias NativeGossip.Diagnosis.Table
  alias NativeGossip.Options.Address
  alias NativeGossip.Output.Words

  # Six intervals hold twelve heartbeats on average. A link that loses 30 % drops them all once in a million times.
  @silent_intervals 6

  # The other node may send less often than this one. This is six intervals of the stock strategy.
  @shortest_silence_ms 30_000

  # One or two lost packets mean nothing, however few were sent.
  @lossy_percent 5
  @lossy_packets 3

  # The core's tolerance (`NEAR` in replay.rs).
  @clock_tolerance_ms 60_000

  # Anyone can forge thousands of peers.
  @max_per_code 32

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

  @doc "The finding that an event reports, if any."
  @spec of_event(Events.t()) :: Finding.t() | nil
  def of_event({:packets_refused, %{cause: :doctor}}), do: nil
  def of_event({:packets_refused, fields}), do: Finding.new(fields.cause, fields)
  def of_event({:fault_raised, fault}), do: Finding.new(fault.fault, explain(fault))
  def of_event({:option_warning, fields}), do: Finding.new(fields.warning, fields)
  def of_event({:peer_unreachable, fields}), do: Finding.new(:not_connected, fields)
  def of_event({:connect_failed, fields}), do: Probe.finding(fields.probe)
  def of_event({name, _}) when name in [:node_unnamed, :node_stopped], do: Finding.new(:not_alive)

  def of_event({name, %{node: node, off_ms: off_ms}})
      when name in [:clock_off, :unproven, :clock_moved] and off_ms != 0,
      do: Finding.new(:clock, [node: node] ++ clock(off_ms))

  def of_event({name, fields})
      when name in [:name_shared, :cookie_weak, :seed_unresolved, :seeds_cut],
      do: Finding.new(name, fields)

  def of_event(_event), do: nil

  defp explain(%{fault: :interface_missing, wanted: {_by, wanted}} = fault) do
    usable = Words.list(Address.interfaces(Address.family(fault.group)), &Words.interface/1)
    text = if fault.reason == :down, do: "it is down", else: "this host only has #{usable}"
    Map.merge(fault, %{wanted: wanted, text: text})
  end

  defp explain(fault), do: fault

  defp clock(off_ms),
    do: [off_ms: off_ms, direction: if(off_ms < 0, do: "behind", else: "ahead of")]

  @doc "The open findings of a topology. `warnings` are the events that still apply."
  @spec of_topology(Status.t(), [Peer.t()], %{String.t() => Probe.Result.t()}, [Events.t()]) ::
          [Finding.t()]
  def of_topology(status, peers, probes, warnings) do
    faults = for fault <- status.faults, do: {:fault_raised, fault}
    heard = Enum.filter(peers, &recent?(&1.heard_ms, status.interval_ms))
    probed = for peer <- heard, result = probes[peer.name], do: result

    findings =
      Enum.flat_map(faults ++ refusals(status) ++ warnings, &List.wrap(of_event(&1))) ++
        Enum.map(Enum.take(probed, @max_per_code), &Probe.finding/1) ++
        of_peers(peers, status.interval_ms)

    Finding.sort(if heard == [], do: alone(findings), else: findings)
  end

  @doc "Adds that no other node is heard, unless a finding already explains why."
  @spec alone([Finding.t()]) :: [Finding.t()]
  def alone(findings) do
    advice = Table.codes(:config)

    if Enum.all?(findings, &(&1.code in advice)),
      do: [Finding.new(:alone) | findings],
      else: findings
  end

  defp refusals(status) do
    events =
      for {cause, last} <- status.last_refused,
          recent?(last.ms, status.interval_ms),
          do: {:packets_refused, Map.put(last, :cause, cause)}

    twins = for {_, %{cause: :twin}} <- events, do: {:name_shared, %{node: status.node}}
    twins ++ events
  end

  defp of_peers(peers, interval_ms) do
    problems = for peer <- peers, {code, true} <- problems(peer, interval_ms), do: {code, peer}

    for {code, alike} <- Enum.group_by(problems, &elem(&1, 0), &elem(&1, 1)),
        peer <- Enum.take(alike, @max_per_code),
        do: Finding.new(code, [node: peer.name] ++ facts(code, peer))
  end

  defp problems(%{state: state}, _interval_ms) when state in [:leaving, :left], do: []

  defp problems(peer, interval_ms) do
    if recent?(peer.heard_ms, interval_ms) do
      [
        not_connected: peer.unreachable and peer.cause == nil,
        name_shared: recent?(peer.shared_ms, interval_ms),
        clock: abs(peer.clock_ms || 0) > @clock_tolerance_ms,
        lossy: lossy?(peer),
        hidden: peer.hidden
      ]
    else
      [fell_silent: peer.state == :connected]
    end
  end

  defp facts(:clock, peer), do: clock(peer.clock_ms)
  defp facts(:lossy, peer), do: loss(peer, peer.name)
  defp facts(_code, _peer), do: []
end
