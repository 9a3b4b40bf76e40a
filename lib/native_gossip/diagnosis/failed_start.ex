defmodule NativeGossip.Diagnosis.FailedStart do
  @moduledoc false
  # Why a start fails for lack of nodes. No node will be left to ask for its status, so this takes
  # the status's findings, and adds those that a running node would still wait with.

  alias NativeGossip.{Finding, Peer}
  alias NativeGossip.Diagnosis.{Caveats, EventRules, HeldStart, Prober, Snapshot, StatusRules}
  alias NativeGossip.Output.{Log, Seeds, Words}
  alias NativeGossip.Topology.{AloneCheck, Deadline, Directory, Entry, Setup}
  alias NativeGossip.Util.Clock

  # In ms: for all of it, and for each step of a probe.
  @limit_ms 800
  @step_ms 250

  # In ms. After a shorter wait, even a healthy seed may not have answered yet.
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

  # Causes come first, because the log of an overloaded node may only take one line in time.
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

  # The seeds get no more time, whether to resolve or to answer.
  defp of_seeds(%{status: status} = snapshot) do
    failed = for %{code: :seed_unresolved, facts: facts} <- status.findings, do: facts

    pending =
      for %{host: name, addresses: []} <- status.seeds,
          do: %{name: name, reason: "no name server has answered yet"}

    events =
      Enum.map(failed ++ pending, &{:seed_unresolved, Map.delete(&1, :expected)}) ++
        Enum.map(snapshot.early_faults, &{:fault_raised, &1})

    # The status leaves out `:alone` beside any fault, but no other finding says that the seeds
    # only lead here.
    own? = snapshot.peers == [] and AloneCheck.own_seeds?(status)
    alone = if own?, do: StatusRules.add_alone([], status, snapshot.setup), else: []
    Enum.map(events, &EventRules.of_event(&1, snapshot.setup)) ++ alone
  end

  # Behind a firewall that drops TCP, a dial and its probe take 14 s together. So one peer gets a
  # quick probe now.
  defp probe(entry, snapshot) do
    peer = Enum.find(snapshot.peers, &unexplained?/1)

    if peer && entry.options.probe && Entry.uses_erlang?(entry) do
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
