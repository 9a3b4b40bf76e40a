defmodule NativeGossip.ClusterMap.Answer do
  @moduledoc false
  # One node's contribution to a map. Other versions call `give/1` and read its result, so fields
  # may only be added.

  alias NativeGossip.{Peer, Status}
  alias NativeGossip.ClusterMap.WireFormat
  alias NativeGossip.Diagnosis.{HeldStart, Snapshot, Thresholds}
  alias NativeGossip.Options.Enabled
  alias NativeGossip.Output.Words
  alias NativeGossip.Topology.{Directory, Setup}

  @typedoc "Has every field of `@answer`."
  @type t :: %{atom => term}

  @link [
    name: :string,
    state: :string,
    cause: :string,
    failures: :integer,
    address: :string,
    interface: :string,
    heard_ms: :integer,
    lost_ms: :integer,
    heartbeat_form: :string,
    loss: :number,
    received: :integer,
    missing: :integer,
    clock_ms: :integer
  ]

  @finding [seen: :string, code: :code, level: :level, nodes: {:list, :string}, fix: :string]

  @answer [
    version: :string,
    runs: :boolean,
    disabled: :boolean,
    failure: :string,
    topologies: {:list, :string},
    connected: {:list, :string},
    hidden: {:list, :string},
    draining: :boolean,
    interval_ms: :integer,
    port: :integer,
    seeds: :boolean,
    seeds_answer: :boolean,
    loopback_only: :boolean,
    faults: {:list, :string},
    refused: {:list, :string},
    hears: {:list, {:record, @link}},
    omitted: :count,
    findings: {:list, {:record, @finding}}
  ]

  @spec give(topology :: term) :: map
  def give(topology) do
    entries = Directory.all()

    # Two supervisors may run the same topology.
    snapshots =
      for entry <- entries, entry.topology == topology, do: Snapshot.take!(entry, :peers)

    statuses = Enum.map(snapshots, & &1.status)
    findings = findings(statuses)
    {peers, omitted} = snapshots |> peers() |> Enum.split(WireFormat.max_items())

    WireFormat.write({:record, @answer}, %{
      version: Application.spec(:native_gossip, :vsn),
      runs: statuses != [],
      disabled: entries == [] and not Enabled.enabled?(),
      topologies: entries |> Enum.map(&Words.topology_key(&1.topology)) |> Enum.uniq(),
      connected: Node.list(),
      hidden: Node.list(:hidden),
      draining: Enum.any?(statuses, & &1.draining),
      interval_ms: statuses |> Enum.map(& &1.interval_ms) |> Enum.max(fn -> nil end),
      port: Enum.find_value(snapshots, & &1.setup.udp_port),
      seeds: Enum.any?(snapshots, & &1.setup.seeds?),
      seeds_answer: Enum.any?(statuses, &seeds_answer?/1),
      loopback_only: Enum.any?(snapshots, & &1.setup.loopback_chosen?),
      faults: Enum.filter(findings, &Map.has_key?(&1.facts, :fault)),
      refused: Enum.flat_map(statuses, &recent_refusals/1),
      hears: Enum.map(peers, &Peer.to_map/1),
      omitted: length(omitted),
      findings: findings
    })
  end

  # Whether the node has seeds, and hears each of their addresses on other hosts.
  defp seeds_answer?(%{seeds: seeds}) do
    heard? = &(&1.addresses != [] and &1.addresses -- (&1.heard ++ &1.own) == [])
    seeds != [] and Enum.all?(seeds, heard?)
  end

  # The topology isn't running. That may be because `Await` blocks the application's start before
  # the topology has started, which is still worth a finding.
  defp findings([]), do: HeldStart.findings(Setup.of_node())
  defp findings(statuses), do: Enum.flat_map(statuses, & &1.findings)

  # Most recently heard first: those stay if a peer is listed twice, or if the list is too long.
  defp peers(snapshots) do
    snapshots
    |> Enum.flat_map(& &1.peers)
    |> Enum.sort_by(& &1.heard_ms)
    |> Enum.uniq_by(& &1.name)
  end

  defp recent_refusals(status) do
    status.last_refused
    |> Map.delete(:doctor)
    |> Enum.filter(fn {_cause, last} -> Thresholds.recent?(last.ms, status.interval_ms) end)
    |> Enum.sort()
    |> Enum.map(&Status.refusal(&1, status))
  end

  @doc """
  Returns the parts of a node's setup that are needed to word the advice for findings of
  `Comparison`. If the node didn't answer, or doesn't run the topology, this returns `like`.
  """
  @spec setup(t | nil, like :: Setup.t()) :: Setup.t()
  def setup(%{port: port} = answer, _like) when port != nil,
    do: %Setup{udp_port: port, seeds?: answer.seeds, loopback_chosen?: answer.loopback_only}

  def setup(_unknown, like), do: like

  @doc "Reads the answer of any version."
  @spec read(term) :: t
  def read(%{} = answer), do: WireFormat.read({:record, @answer}, answer)
  def read(_other), do: read(%{"failure" => "its answer is unreadable"})
end
