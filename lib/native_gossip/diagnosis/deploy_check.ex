defmodule NativeGossip.Diagnosis.DeployCheck do
  @moduledoc false
  # Implements `NativeGossip.check!/2`.

  alias NativeGossip.{Native, Otp}
  alias NativeGossip.Diagnosis.{Causes, HeldStart, Introductions, Snapshot, Thresholds}
  alias NativeGossip.Diagnosis.Rules.StatusRules
  alias NativeGossip.Options.{Arguments, Redacted}
  alias NativeGossip.Output.Words
  alias NativeGossip.Topology.{Directory, Entry, Setup}
  alias NativeGossip.Util.{Clock, Deadline, NodeName}

  # The pause between two attempts, in ms. Each attempt takes a snapshot, which briefly interrupts
  # the process that handles packets.
  @pause 200

  # In ms. A visible script that ends while `global` dials it counts as missing for 2 s (see
  # `Introductions`), and must not fail the check.
  @default_timeout 3_000

  # In ms. The application controller doesn't answer while it stops an application.
  @controller_timeout 1_000

  @spec run!(application :: atom, keyword) :: :ok
  def run!(application, options) when is_atom(application) do
    schema = [topology: Arguments.topology(), timeout: Arguments.timeout(@default_timeout)]
    options = Arguments.validate!(options, schema, "NativeGossip.check!/2")
    retry!(application, options.topology, Clock.now() + options.timeout)
  end

  def run!(other, _options) do
    raise ArgumentError, "expected an application like :my_app, got: #{Redacted.show(other)}"
  end

  defp retry!(application, topology, deadline) do
    with {:error, reason} <- judge(application, snapshots(topology)) do
      if Clock.now() >= deadline, do: raise(reason)
      Process.sleep(min(@pause, max(deadline - Clock.now(), 0)))
      retry!(application, topology, deadline)
    end
  end

  defp snapshots(wanted) do
    case if(wanted, do: Directory.matching(wanted), else: Directory.all()) do
      [] -> [snapshot(wanted || :lan)]
      entries -> Enum.map(entries, &take/1)
    end
  end

  defp take(entry) do
    with {:ok, snapshot} <- Snapshot.take(entry, :causes),
         do: {:ok, Map.put(snapshot, :entry, entry)}
  end

  # If none has joined, the one that has come furthest has the most telling error.
  defp rank({:error, _exception}), do: 3

  defp rank({:ok, snapshot} = taken) do
    cond do
      check_joined(taken) == :ok -> 0
      snapshot.peers != [] -> 1
      true -> 2
    end
  end

  defp snapshot(topology) do
    take(Directory.find!(topology))
  rescue
    not_running in ArgumentError -> {:error, not_running}
  end

  # One topology that has joined is enough. In a round that changes a label, the first host only
  # joins through the old one.
  defp judge(application, snapshots) do
    best = Enum.min_by(snapshots, &rank/1)
    active = for {:ok, %{status: %{draining: false}} = snapshot} <- snapshots, do: snapshot

    with :ok <- check_started(application, best),
         :ok <- Enum.find_value(active, :ok, &(missing_secret(&1) || missing_peers(&1))),
         :ok <- check_joined(best) do
      check_introduced(best)
    end
  end

  defp check_started(application, snapshot) do
    started = Deadline.within(@controller_timeout, &Application.started_applications/0)

    cond do
      not is_list(started) ->
        {:error, "this node doesn't list its applications. One of them may be stopping"}

      List.keymember?(started, application, 0) ->
        :ok

      Application.spec(application) == nil ->
        {:error, "this node has no application #{inspect(application)}"}

      true ->
        {:error, join(["#{inspect(application)} hasn't started" | why_held(snapshot)])}
    end
  end

  # What `Await` waits for, and why those nodes are missing.
  defp why_held(snapshot) do
    case {HeldStart.findings(Setup.of_node()), snapshot} do
      {[], _snapshot} -> []
      {[held | _], {:ok, %{status: status}}} -> [held | causes(status)]
      {[held | _], {:error, exception}} -> [held, exception.message]
    end
  end

  # A child whose secret was forgotten still finds the nodes on its own host, so it would pass the
  # other checks. That is only accepted if another topology has a secret: to add one node by node,
  # users run the old child beside a new one.
  defp missing_secret(%{status: status}) do
    finding = Enum.find(status.findings, &match?(%{code: :local_only, level: :warning}, &1))

    if finding && Enum.all?(Directory.all(), &(&1.heartbeat_form == :plain)),
      do: {:error, join(["topology #{inspect(status.topology)} lacks its secret", finding])}
  end

  # `global` keeps cutting off a node that can't connect to one of the cluster's nodes. But a node
  # with `connect_all false` may leave nodes out on purpose.
  defp missing_peers(%{status: status} = snapshot) do
    names = for peer <- snapshot.peers, missing?(peer, snapshot), do: peer.name

    if names != [] and not callback_may_choose?(snapshot.entry.cluster, status.findings) and
         Otp.Global.takes_part?(node()) do
      others = Words.list(names, &Words.node_name/1)
      problem = "topology #{inspect(status.topology)} hears #{others}, but isn't connected there"
      {:error, join([problem | causes(status)])}
    end
  end

  # A custom `connect` may leave nodes out on purpose too. But while a callback is overdue, it
  # isn't asked about them at all.
  @spec callback_may_choose?(Cluster.Strategy.State.t(), [NativeGossip.Finding.t()]) :: boolean
  defp callback_may_choose?(cluster, findings) do
    not Entry.builtin_connect?(cluster) and not Enum.any?(findings, &(&1.code == :callback_slow))
  end

  # Anyone can send unsigned heartbeats, so a stranger's mustn't fail a deploy.
  defp missing?(peer, %{status: status} = snapshot) do
    peer.heartbeat_form in [:sealed, :signed] and
      peer.state not in [:connected, :leaving, :left, :down] and
      Thresholds.recent?(peer.heard_ms, status.interval_ms) and not outsider?(peer, snapshot)
  end

  # A node with another cookie or another kind of name joins none of this cluster's nodes, so it
  # causes no cuts. Nor does one that the cluster doesn't allow, or a console, which has no port.
  # All of that shows without a probe too.
  defp outsider?(%{name: name} = peer, %{entry: entry, setup: setup}) do
    domain = if setup.name_kind == :long, do: :longnames, else: :shortnames
    allowed = Enum.map(Otp.allowed(), &to_string/1)

    peer.cause == :cookie or match?({:cookie, _said}, Causes.last_attempt(name)) or
      not NodeName.fits?(domain, NodeName.host(name)) or
      (allowed != [] and name not in allowed) or
      match?(%{port: 0}, Native.place(entry.native, name))
  end

  defp check_joined({:error, exception}), do: {:error, exception.message}

  defp check_joined({:ok, %{status: %{draining: true} = status}}) do
    {:error, "topology #{inspect(status.topology)} is drained. Restart the node to rejoin"}
  end

  defp check_joined({:ok, %{peers: peers, status: status}}) do
    # A hidden peer may be a console that has started the application.
    visible = Enum.filter(peers, &(&1.state == :connected and not &1.hidden))

    if Enum.any?(visible, &Thresholds.recent?(&1.heard_ms, status.interval_ms)) do
      :ok
    else
      problem = "topology #{inspect(status.topology)} isn't connected to a peer that it hears"
      {:error, join([problem | causes(status)])}
    end
  end

  # A missing node isn't heard if a firewall drops its heartbeats too, or with one common seed.
  # But the other nodes introduce it to `global`.
  defp check_introduced({:ok, %{status: status}}) do
    case Introductions.missing() do
      [] ->
        :ok

      names ->
        others = Words.list(names, &Words.node_name/1)
        problem = "the cluster has #{others}, but this node isn't connected there"
        {:error, join([problem | causes(status)])}
    end
  end

  # The findings to quote in the error: the likeliest cause, then the first warning. That warning
  # isn't enough by itself, because it may be unrelated to missing nodes, as a weak cookie is.
  defp causes(%{findings: findings}) do
    warnings = Enum.filter(findings, &(&1.level == :warning and &1.code != :start_held))
    Enum.uniq(Enum.take(StatusRules.likeliest_causes(findings), 1) ++ Enum.take(warnings, 1))
  end

  defp join(sentences), do: Enum.join(sentences, ". ")
end
