defmodule NativeGossip.Diagnosis.Snapshot do
  @moduledoc false
  # The facts about a topology at one moment, and the status that follows from them.

  alias NativeGossip.{Native, Peer, Status}
  alias NativeGossip.Diagnosis.{Causes, Rules}
  alias NativeGossip.Options.Schema
  alias NativeGossip.Repair.GlobalGuard
  alias NativeGossip.Topology.{Directory, Entry, Event, Loop, NodeWatch}

  @typedoc "`peers` is empty unless asked for."
  @type t :: %{
          status: Status.t(),
          peers: [Peer.t()],
          failing: Rules.failing(),
          unconnected: non_neg_integer
        }

  @typedoc "What the Rust loop says: its status, its peers, and the names of those that are connected as hidden nodes."
  @type reading :: %{status: map, peers: [map], hidden: [String.t()]}

  @spec take(Entry.t(), :status | :peers) :: {:ok, t} | {:error, Exception.t()}
  def take(entry, wanted \\ :status) do
    warnings =
      NodeWatch.warnings(entry) ++
        GlobalGuard.warnings() ++ entry.warnings ++ Entry.seed_warnings(entry)

    case Loop.ask(entry, &read(&1, wanted)) do
      {:ok, reading} -> {:ok, new(reading, entry.topology, entry.options, warnings)}
      {:error, exception} -> {:error, exception}
    end
  end

  @spec take!(Entry.t(), :status | :peers) :: t
  def take!(entry, wanted) do
    case take(entry, wanted) do
      {:ok, snapshot} -> snapshot
      {:error, exception} -> raise exception
    end
  end

  @doc "Runs in the process that serves the loop, so packets wait meanwhile."
  @spec read(Native.t(), :status | :peers) :: reading
  def read(native, wanted) do
    hidden = Enum.map(Node.list(:hidden), &Atom.to_string/1)

    %{
      status: Native.status(native),
      peers: if(wanted == :peers, do: Native.peers(native), else: []),
      # Hidden nodes that send no heartbeats are consoles and tools, so they are left out.
      hidden: Enum.filter(hidden, &(Native.place(native, &1) != nil))
    }
  end

  @spec new(reading, topology :: term, options :: map, [Event.t()]) :: t
  def new(%{status: fields} = reading, topology, options, warnings) do
    status = status(fields, topology, options)

    {of_connections, of_heartbeats} =
      Enum.split_with(fields.problems, &(&1.problem in [:unreachable, :unstable]))

    failing = Map.new(of_connections, &{&1.peer.name, with_probe(&1)})

    facts = %{
      failing: failing,
      problems: of_heartbeats,
      hidden: reading.hidden,
      twin: fields.twin,
      seeds?: options.seeds != [],
      alone?: fields.heard == 0
    }

    peers =
      for peer <- reading.peers do
        Peer.new(peer, failing[peer.name][:probe], peer.name in reading.hidden)
      end

    %{
      status: %{status | findings: Rules.of_topology(status, facts, warnings)},
      peers: peers,
      failing: failing,
      unconnected: fields.unconnected
    }
  end

  # The NIF returns `counters`, `last_refused` and `peers` as keyword lists.
  defp status(fields, topology, options) do
    %{
      struct(Status, fields)
      | topology: topology,
        authentication: options.authentication,
        repairs_off:
          Enum.filter(Schema.repairs() -- options.repair, &(Directory.repairing(&1) == [])),
        unheard: fields.unheard -- Node.list(:hidden),
        counters: Map.new(fields.counters),
        last_refused: Map.new(fields.last_refused),
        peers: Map.new(fields.peers)
    }
  end

  # A probe that is older than the problem was about an earlier problem, so it doesn't count.
  defp with_probe(%{peer: peer} = problem) do
    probe = Causes.get(peer.name, problem.problem, problem.lasted_ms)
    Map.merge(problem, %{probe: probe, peer: Peer.new(peer, probe, false)})
  end
end
