defmodule NativeGossip.Diagnosis.Snapshot do
  @moduledoc false
  # Asks a running topology for its status and its peers.

  alias NativeGossip.{Native, Peer, Status}
  alias NativeGossip.Diagnosis.Prober
  alias NativeGossip.Topology.{Directory, Loop, NodeWatch}

  @spec take(Directory.entry()) :: {:ok, {Status.t(), [Peer.t()]}} | {:error, Exception.t()}
  def take(entry) do
    of_seeds = Directory.get(entry, :seed_warnings) || []
    warnings = NodeWatch.warnings(entry.options) ++ entry.warnings ++ of_seeds

    with {:ok, facts} <- Loop.ask(entry, &facts(&1, warnings)),
         do:
           {:ok, Status.new(entry.topology, facts, Prober.results(Directory.get(entry, :prober)))}
  end

  @spec take!(Directory.entry()) :: {Status.t(), [Peer.t()]}
  def take!(entry) do
    case take(entry) do
      {:ok, snapshot} -> snapshot
      {:error, exception} -> raise exception
    end
  end

  @spec facts(Native.t(), list) :: %{status: map, peers: [map], warnings: list}
  def facts(native, warnings),
    do: %{status: Native.status(native), peers: Native.peers(native), warnings: warnings}
end
