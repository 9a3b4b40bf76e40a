defmodule NativeGossip.Doctor.Report do
  @moduledoc """
  The result of `NativeGossip.Doctor.run/1`. IEx and `IO.puts/1` print it as text.

    * `findings`: what keeps nodes from meeting, causes first. Each has the fields of `NativeGossip.Finding`, and the
      deprecated `kind`, `cause`, `expected` and `remedy`.
    * `notes`: findings about the configuration, and about other clusters on the network. They don't make the report fail.
    * `facts`: what the doctor observed, for debugging. The keys may change.
  """

  import NativeGossip.Output.Words

  alias NativeGossip.{Doctor, Finding, Peer, Probe, Status}
  alias NativeGossip.Diagnosis.{Rules, Table}
  alias NativeGossip.Options.Address
  alias NativeGossip.Output.Json

  @enforce_keys [:facts, :findings]
  defstruct @enforce_keys ++ [notes: []]

  @type t :: %__MODULE__{facts: map, findings: [struct], notes: [Finding.t()]}

  @connection [:not_connected | Table.codes(:connection)]

  # Nodes that the text lists.
  @listed 20

  @doc false
  @spec new(facts :: map) :: t
  def new(facts) do
    {local, remote} = Enum.split_with(facts.nodes, &(&1.address && Address.local?(&1.address)))

    found =
      of_status(facts) ++
        Enum.flat_map(needed(facts), &of_interface(&1, facts.status.socket.target, remote)) ++
        of_twins(facts) ++ of_names(facts.nodes) ++ of_probes(facts, local) ++ of_exchange(facts)

    # A doctor's own loop also hears the node that is alone.
    alone? = remote == [] and length(local) <= if(facts.status.node, do: 0, else: 1)
    found = if alone?, do: Rules.alone(found), else: found

    # Packets with another secret are only harmless if this host has peers.
    foreign? =
      &(not alone? and &1.facts[:cause] != nil and &1.level != elem(Table.row(&1.code), 1))

    {notes, findings} =
      Enum.split_with(Finding.sort(found), &(Rules.advice?(&1) or foreign?.(&1)))

    findings = if facts.guessed?, do: without_guesses(findings), else: findings
    %__MODULE__{facts: facts, findings: Enum.map(findings, &Doctor.Finding.from/1), notes: notes}
  end

  # Without the nodes' config, silence and unreadable packets prove nothing.
  defp without_guesses(findings) do
    case Enum.split_with(findings, &(&1.code in [:alone, :malformed, :unsigned, :cluster])) do
      {[], sure} -> sure
      {_guesses, sure} -> sure ++ [Finding.new(:config_unknown)]
    end
  end

  # The doctor's probes are newer than the topology's, and a node that isn't heard any more has stopped.
  defp of_status(%{status: status, probes: probes, nodes: peers}) do
    unprobed = Enum.map(peers, &[&1.name]) -- Enum.map(probes, &["#{&1.node}"])
    outdated? = &(&1.code in @connection and &1.nodes not in unprobed)
    Enum.reject(status.findings, &(&1.code == :alone or outdated?.(&1)))
  end

  # As for a node, one interface that works may be enough.
  defp needed(%{interfaces: interfaces, options: options}) do
    working = Enum.filter(interfaces, &(&1.echo in [:heard, :untested]))
    if working == [] or options.warn_interfaces, do: interfaces, else: working
  end

  defp of_interface(%{echo: {:unsent, posix}} = interface, target, _remote),
    do: [Finding.new(:send_by, [target: target, interface: interface] ++ error(posix))]

  defp of_interface(%{echo: :unheard} = interface, {group, _port}, remote)
       when remote == [] or interface.address != group,
       do: [Finding.new(:no_echo, group: group, interface: interface)]

  defp of_interface(%{multicast?: false} = interface, _target, [] = _remote),
    do: [Finding.new(:no_multicast, interface: interface)]

  defp of_interface(_interface, _target, _remote), do: []

  defp error(posix), do: [text: inspect(posix), posix: posix]

  # A node only warns after a minute, which is longer than the doctor listens.
  defp of_twins(%{nodes: peers, seconds: seconds}) do
    for %{shared_ms: ms} = peer when ms <= 1_000 * seconds <- peers,
        do: Finding.new(:name_shared, node: peer.name)
  end

  defp of_names(peers) do
    case peers |> Enum.map(& &1.name) |> Enum.split_with(&Probe.long?/1) do
      {[_ | _] = long, [_ | _] = short} -> [Finding.new(:name_forms, long: long, short: short)]
      _all_alike -> []
    end
  end

  defp of_probes(%{probes: probes} = facts, local) do
    harmless = [:reachable | if(facts.ours, do: [], else: needs_flags(probes, local))]

    failed =
      for probe <- probes, probe.cause not in harmless, do: Rules.of_probe(probe, facts.failing)

    hidden = for %{facts: %{published?: false}, node: node} <- probes, do: "#{node}"
    Enum.concat(failed) ++ Enum.map(hidden, &Finding.new(:hidden, node: &1))
  end

  # A VM without a name lacks the nodes' flags. They may all use TLS, and if a node on this host runs without epmd, the
  # cluster doesn't need one.
  defp needs_flags(probes, local) do
    refused = for %{cause: :epmd_refused, node: node} <- probes, do: "#{node}"

    if Enum.any?(local, &(&1.name in refused)),
      do: [:tls_there, :epmd_refused],
      else: [:tls_there]
  end

  defp of_exchange(%{to: nil}), do: []

  defp of_exchange(%{to: %{address: nil, sent: {:error, posix}} = to}),
    do: [Finding.new(:to_unanswered, host: to.host, reason: posix, posix: posix)]

  defp of_exchange(%{to: %{sent: {:error, posix}} = to}),
    do: [Finding.new(:send_to, [target: to.address] ++ error(posix))]

  defp of_exchange(%{to: to, status: status}) do
    facts = [host: to.host, target: status.socket.target, reason: :timeout]

    cond do
      to.arrived == [] -> [Finding.new(:to_unanswered, facts)]
      to.arrived == [:unicast] -> [Finding.new(:multicast_lost, facts)]
      to.arrived == [:multicast] -> [Finding.new(:unicast_lost, facts)]
      Rules.lossy?(to) -> [Finding.new(:lossy, Rules.loss(to, to.host))]
      true -> []
    end
  end

  @doc "Formats the report as text, optionally with colours."
  @spec text(t, ansi? :: boolean) :: String.t()
  def text(%__MODULE__{facts: facts} = report, ansi? \\ false) do
    secret = if facts.options.secret?, do: "with a secret", else: "without a secret"
    target = address(facts.status.socket.target)
    title = "#{topology(facts.topology)}: #{target}, #{secret}, #{facts.seconds} s"
    lines = observations(facts) ++ Enum.map(limits(facts) ++ report.notes, &"note: #{&1}")

    [:bright, title, :reset, Enum.map(lines, &"\n  #{&1}"), "\n", verdict(report)]
    |> IO.ANSI.format(ansi?)
    |> IO.iodata_to_binary()
  end

  defp observations(%{status: status} = facts) do
    refused = Map.delete(status.last_refused, :doctor)

    List.flatten([
      for(interface <- facts.interfaces, do: "joined on #{interface(interface)}"),
      for(peer <- Enum.take(facts.nodes, @listed), do: heard(peer)),
      for(refusal <- refused, do: "refused #{Status.refusal(refusal, status)}"),
      "probed #{count(length(facts.probes), "node")}",
      for(
        to <- List.wrap(facts.to),
        do: "arrived at #{to.host}: #{list(to.arrived, &to_string/1)}"
      ),
      answered(facts.answered)
    ])
  end

  defp heard(%{address: nil} = peer), do: "heard #{printable(peer.name)}"

  defp heard(peer),
    do: "heard #{printable(peer.name)} from #{address(peer.address)}#{on(peer.interface)}"

  defp answered(nil), do: []
  defp answered({:error, reason}), do: "couldn't answer other doctors: #{inspect(reason)}"
  defp answered(doctors), do: "answered doctors: #{list(doctors, &address/1)}"

  defp limits(facts) do
    limits = [
      {facts.topology == :no_topology, "no topology is configured, so the defaults of one apply"},
      {facts.status.node == nil,
       "to check cookies, seeds and the broadcast fallback, run NativeGossip.Doctor.run() on a node"}
    ]

    for {true, line} <- limits, do: line
  end

  defp verdict(%{findings: [], facts: facts}) do
    caveat = if facts.status.node, do: "", else: " The cookies may still differ."
    [:green, "Nothing wrong found, #{count(length(facts.nodes), "node")} heard.", :reset, caveat]
  end

  defp verdict(%{findings: findings}),
    do: [:red, count(length(findings), "finding"), ":", :reset, Enum.map(findings, &"\n- #{&1}")]

  @doc "Formats the report as one line of JSON, with the keys `ok`, `nodes_heard`, `findings`, `notes` and `facts`."
  @spec json(t) :: String.t()
  def json(%__MODULE__{facts: facts} = report) do
    nodes = Enum.map(facts.nodes, &Peer.to_map/1)
    probes = Enum.map(facts.probes, &Map.delete(&1, :facts))

    Json.encode(%{
      ok: report.findings == [],
      nodes_heard: length(nodes),
      findings: Enum.map(report.findings, &Map.delete(&1, :facts)),
      notes: Enum.map(report.notes, &Map.delete(&1, :facts)),
      facts: %{facts | status: Status.to_map(facts.status), nodes: nodes, probes: probes}
    })
  end

  defimpl String.Chars do
    def to_string(report), do: @for.text(report)
  end

  defimpl Inspect do
    def inspect(report, _options), do: @for.text(report)
  end
end
