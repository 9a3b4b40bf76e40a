defmodule NativeGossip.Test.Connecting do
  @moduledoc "Attempts to connect as a strategy makes them, and what is known of them afterwards."

  alias Cluster.Strategy.State
  alias NativeGossip.Probe
  alias NativeGossip.Topology.{Connector, Distribution}
  alias NativeGossip.Dev.{Await, Beam}

  @doc "Tries to connect one node to another, in vain."
  @spec fail(Beam.t(), Beam.t()) :: term
  def fail(beam, other) do
    connect = {:net_kernel, :connect_node, []}
    list_nodes = {:erlang, :nodes, [:connected]}
    state = %State{topology: :lan, config: [], connect: connect, list_nodes: list_nodes}
    {:error, _} = Beam.call(beam, Connector, :attempt, [state, other.name, &__MODULE__.connect/2])
  end

  @doc "What the strategy runs in an attempt."
  @spec connect(State.t(), node) :: :ok | {:error, term}
  def connect(state, node),
    do: Cluster.Strategy.connect_nodes(state.topology, state.connect, state.list_nodes, [node])

  @doc "A topology's own `disconnect`."
  @spec disconnect(node) :: boolean | :ignored
  def disconnect(node), do: Node.disconnect(node)

  @doc "Makes this library, but not Erlang, take these for the node's `-proto_dist`."
  @spec pretend_protocols(Beam.t(), [charlist]) :: :ok
  def pretend_protocols(beam, protocols) do
    flags = %{Beam.call(beam, Distribution, :flags, []) | proto_dist: {:ok, [protocols]}}
    Beam.call(beam, :persistent_term, :put, [Distribution, flags])
  end

  @doc "Waits until a probe names this cause."
  @spec await_cause(Beam.t(), Beam.t(), atom) :: atom
  def await_cause(beam, other, cause),
    do: Await.until("the cause is #{cause}", fn -> probe(beam, other) end, &(&1 == cause))

  @doc """
  Dials in vain until a probe names this cause, three times at most. On a busy machine, a dial's
  observer may come too late.
  """
  @spec fail_until(Beam.t(), Beam.t(), atom) :: atom
  def fail_until(beam, other, cause) do
    known? = fn _attempt ->
      _error = fail(beam, other)
      probe(beam, other) == cause
    end

    if Enum.any?(1..3, known?), do: cause, else: await_cause(beam, other, cause)
  end

  defp probe(beam, other), do: Beam.call(beam, Probe, :run, [other.name]).cause
end
