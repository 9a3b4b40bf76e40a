defmodule NativeGossip.Bench.Crowd do
  @moduledoc """
  Many nodes on this machine, each a BEAM of its own with all code loaded and one scheduler.
  """
  alias NativeGossip.Bench.Member
  alias NativeGossip.Dev.{Beam, Lan, Network, OsProcess}

  # Small: there may be many, and they share the cores of this machine.
  @arguments ~w(+S 1:1 +SDcpu 1:1 +SDio 2 +A 1)

  # What a BEAM may grow to, with room for the connections to all others.
  @beam_bytes 120_000_000

  # As far as they are there: telemetry is no part of every libcluster.
  @applications ~w(kernel stdlib elixir logger crypto telemetry libcluster native_gossip)a

  @doc "Whether this machine has the memory for `count` nodes."
  @spec room?(pos_integer) :: boolean
  def room?(count), do: count * @beam_bytes < OsProcess.memory_available()

  @doc "Starts one on each host, with these further arguments of `erl`."
  @spec boot([Network.Host.t()], [String.t()]) :: [Beam.t()]
  def boot(hosts, arguments) do
    hosts
    |> Stream.map(&Lan.beam(&1, args: @arguments ++ arguments))
    |> Task.async_stream(&load/1, timeout: :infinity)
    |> Enum.map(fn {:ok, beam} -> beam end)
  end

  @doc "Loads all code, as a release does before it starts."
  @spec load(Beam.t()) :: Beam.t()
  def load(beam) do
    there = Enum.filter(@applications, &(:code.lib_dir(&1) != {:error, :bad_name}))
    :ok = Beam.call(beam, Member, :load, [there])
    beam
  end
end
