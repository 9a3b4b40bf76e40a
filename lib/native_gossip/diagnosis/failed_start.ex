defmodule NativeGossip.Diagnosis.FailedStart do
  @moduledoc false
  # Logs the cause when `Await` fails the application's start because nodes are missing.
  #
  # The node is about to exit, so the user can't ask for its status afterwards. This module
  # therefore looks for the cause among the findings of the status, and among those that a running
  # node would only report after a grace period.

  alias NativeGossip.{Finding, Peer}
  alias NativeGossip.Diagnosis.{HeldStart, Prober, Snapshot}
  alias NativeGossip.Diagnosis.Rules.{EventRules, StatusRules}
  alias NativeGossip.Output.{Log, Seeds, Words}
  alias NativeGossip.Output.Findings.Caveats
  alias NativeGossip.Topology.{AloneCheck, Directory, Entry, Setup}
  alias NativeGossip.Util.{Clock, Deadline}

  # The time limits for the whole search for a cause, and for each step of a probe.
  @limit_ms 800
  @step_ms 250

  # If `Await` waited for less than this, the search first sleeps for the rest of it. Otherwise
  # even a healthy seed might not have answered yet.
  @shortest_wait_ms 200

  @check_nodes "Check that the missing nodes run, then their logs and the firewalls"

  @doc """
  Logs the likeliest cause, and what this node has heard. The search takes #{@limit_ms} ms at
  most.
  """
  @spec log(topology :: atom, waited_ms :: non_neg_integer, HeldStart.awaited()) :: :ok
  def log(topology, waited_ms, awaited) do
    deadline = Clock.now() + @limit_ms
    Process.sleep(max(@shortest_wait_ms - waited_ms, 0))
    outcome = examine(Directory.find(topology), deadline)
    connected = Node.list()

    lines =
      if HeldStart.missing(awaited, connected) == 0,
        do: ["the nodes have arrived since. Raise the timeout"],
        else: lines(outcome, no_cause(awaited, connected))

    Enum.each(lines, fn line ->
      code = if is_struct(line, Finding), do: line.code
      Log.write(:warning, "#{line}", %{topology: topology}, code)
    end)
  end

  defp no_cause(awaited, connected) do
    if HeldStart.counts_itself?(awaited, connected),
      do: "no cause is known. #{Caveats.counts_others()}. #{@check_nodes}",
      else: "no cause is known. #{@check_nodes}"
  end

  defp lines({:ok, snapshot, []}, no_cause), do: [summary(snapshot), no_cause]

  # The causes come before the summary, because an overloaded node may only manage to log one line
  # before it exits.
  defp lines({:ok, snapshot, causes}, _no_cause), do: causes ++ [summary(snapshot)]
  defp lines(:not_running, _no_cause), do: [not_running()]

  defp lines({:error, _busy}, _no_cause),
    do: ["no cause is known: the topology didn't answer. Check the load of this host"]

  defp examine(nil, _deadline), do: :not_running

  defp examine(entry, deadline) do
    with {:ok, snapshot} <- until(deadline, fn -> Snapshot.take(entry, :causes) end) do
      probed = with {:error, _slow} <- until(deadline, fn -> probe(entry, snapshot) end), do: []
      findings = snapshot.status.findings ++ of_seeds(snapshot) ++ probed
      {:ok, snapshot, StatusRules.likeliest_causes(findings)}
    end
  end

  # A running node gives its seeds time to resolve and to answer before it reports them. This node
  # is about to exit, so every seed that hasn't done so yet counts as a problem now.
  defp of_seeds(%{status: status} = snapshot) do
    failed = for %{code: :seed_unresolved, facts: facts} <- status.findings, do: facts

    pending =
      for %{host: name, addresses: []} <- status.seeds,
          do: %{name: name, reason: "no name server has answered yet"}

    events =
      Enum.map(failed ++ pending, &{:seed_unresolved, Map.delete(&1, :expected)}) ++
        Enum.map(snapshot.early_faults, &{:fault_raised, &1})

    # The status omits the finding `:alone` if there is any fault. But only that finding says that
    # all seeds lead to this host, so it is added here in that case.
    own? = snapshot.peers == [] and AloneCheck.own_seeds?(status)
    alone = if own?, do: StatusRules.add_alone([], status, snapshot.setup), else: []
    Enum.map(events, &EventRules.of_event(&1, snapshot.setup)) ++ alone
  end

  # Behind a firewall that drops TCP, the usual dial and the probe after it take 14 s together, so
  # a peer may not have a known cause yet. This probes one such peer now, with short timeouts.
  defp probe(entry, snapshot) do
    peer = Enum.find(snapshot.peers, &unexplained?/1)

    if peer && entry.options.probe && Entry.builtin_connect_or_list?(entry.cluster) do
      problem = snapshot.failing[peer.name][:problem]
      result = Prober.probe(peer, problem, step_timeout: @step_ms)
      findings = StatusRules.of_probe(result, snapshot.failing, snapshot.setup)
      Enum.filter(findings, &(&1.level == :warning))
    else
      []
    end
  end

  defp unexplained?(%Peer{cause: nil, lost_ms: nil, state: state}),
    do: state not in [:connected, :leaving, :left, :down]

  defp unexplained?(_peer), do: false

  defp summary(%{peers: peers, status: status}) do
    heard = Words.list(peers, &"#{Words.node_name(&1.name)} (#{connection(&1.state)})")
    "nodes heard: #{heard}. Seeds: #{Enum.join(Seeds.lines(status), ", ")}"
  end

  defp connection(:connected), do: "connected"
  defp connection(state) when state in [:leaving, :left], do: "stopped"
  defp connection(_state), do: "not connected"

  defp not_running do
    running = Words.list(Directory.all(), &Words.topology(&1.topology))
    facts = [node: node(), reason: "it runs #{running}", awaited?: true]
    Finding.new(:no_topology, facts, Setup.of_node())
  end

  defp until(deadline, function), do: Deadline.within(max(deadline - Clock.now(), 0), function)
end
