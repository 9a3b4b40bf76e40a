defmodule NativeGossip.Diagnosis.Snapshot do
  @moduledoc false
  # The facts about a topology at one moment, and the status that follows from them.

  alias NativeGossip.{Native, Peer, Status}
  alias NativeGossip.Diagnosis.{Causes, Rules}
  alias NativeGossip.Topology.{Entry, Event, Loop, NodeWatch}

  @typedoc "`failing` has the problems of connections by name, each with its `probe`. `peers` is empty unless asked for."
  @type t :: %{
          status: Status.t(),
          peers: [Peer.t()],
          failing: %{String.t() => map},
          unconnected: non_neg_integer
        }

  @spec take(Entry.t(), :status | :peers) :: {:ok, t} | {:error, Exception.t()}
  def take(entry, wanted \\ :status) do
    warnings = NodeWatch.warnings(entry) ++ entry.warnings ++ Entry.seed_warnings(entry)

    with {:ok, facts} <- Loop.ask(entry, &read(&1, wanted)),
         do: {:ok, new(facts, entry.topology, entry.options, warnings)}
  end

  @spec take!(Entry.t(), :status | :peers) :: t
  def take!(entry, wanted) do
    case take(entry, wanted) do
      {:ok, snapshot} -> snapshot
      {:error, exception} -> raise exception
    end
  end

  @doc "Runs in the process that serves the loop, so packets wait meanwhile."
  @spec read(Native.t(), :status | :peers) :: {map, [map], hidden :: [String.t()]}
  def read(native, wanted) do
    # Hidden nodes that weren't heard are consoles and tools.
    hidden = for node <- Node.list(:hidden), Native.place(native, "#{node}"), do: "#{node}"
    {Native.status(native), if(wanted == :peers, do: Native.peers(native), else: []), hidden}
  end

  @spec new({map, [map], [String.t()]}, topology :: term, options :: map, [Event.t()]) :: t
  def new({fields, peers, hidden}, topology, options, warnings) do
    maps = for key <- [:counters, :last_refused, :peers], do: {key, Map.new(fields[key])}
    status = struct(Status, Enum.into([topology: topology] ++ maps, fields))

    {failing, others} =
      Enum.split_with(fields.problems, &(&1.problem in [:unreachable, :unstable]))

    failing = Map.new(failing, &{&1.peer.name, with_probe(&1)})

    facts = %{
      failing: failing,
      problems: others,
      hidden: hidden,
      seeds?: options.seeds != [],
      alone?: fields.heard == 0,
      twin: fields.twin
    }

    %{
      status: %{status | findings: Rules.of_topology(status, facts, warnings)},
      peers: Enum.map(peers, &Peer.new(&1, failing[&1.name][:probe], &1.name in hidden)),
      failing: failing,
      unconnected: fields.unconnected
    }
  end

  defp with_probe(%{peer: peer} = failure) do
    probe = Causes.get(peer.name, failure.problem, failure.lasted_ms)
    Map.merge(failure, %{probe: probe, peer: Peer.new(peer, probe, false)})
  end
end
