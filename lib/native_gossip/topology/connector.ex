defmodule NativeGossip.Topology.Connector do
  @moduledoc false
  # The connection attempts in flight. Each runs in a linked task, because a silent peer blocks it for seconds. The core
  # limits their number. The owner traps exits and passes unknown messages to `ended/2`.

  alias Cluster.Strategy.State
  alias NativeGossip.Native
  alias NativeGossip.Diagnosis.Witness
  alias NativeGossip.Output.Log
  alias NativeGossip.Topology.Distribution

  # The deadline is for a custom `connect` that hangs. Erlang gives each of these steps `net_setuptime` (7 s by default)
  # and should time out first: finding the port, connecting, and two rounds of the handshake.
  @steps 4

  @enforce_keys [:cluster, :deadline]
  defstruct @enforce_keys ++ [attempts: %{}, refs: %{}]

  @opaque t :: %__MODULE__{}

  @doc """
  Tests set the `:deadline` of an attempt, in ms.
  """
  @spec new(State.t(), keyword) :: t
  def new(%State{} = cluster, options \\ []) do
    deadline = Keyword.get(options, :deadline, @steps * Distribution.setup_time())
    %__MODULE__{cluster: %{cluster | config: []}, deadline: deadline}
  end

  @doc """
  How many attempts are in flight.
  """
  @spec in_flight(t) :: non_neg_integer
  def in_flight(connector), do: map_size(connector.attempts)

  @doc """
  Connects to a node, unless an attempt is already in flight. Its end will be reported.
  """
  @spec start(t, node) :: t
  def start(%{refs: refs} = connector, node) when is_map_key(refs, node), do: connector

  def start(connector, node) do
    %Task{ref: ref, pid: pid} = Task.async(__MODULE__, :attempt, [connector.cluster, node])
    timer = Process.send_after(self(), {__MODULE__, :overdue, ref}, connector.deadline)
    attempt = %{node: node, pid: pid, timer: timer, noticed: nil}

    %{
      connector
      | attempts: Map.put(connector.attempts, ref, attempt),
        refs: Map.put(connector.refs, node, ref)
    }
  end

  @doc """
  Notes a :nodeup or :nodedown for the outcome of the attempt in flight. Returns `:settled` if there is none.
  """
  @spec notice(t, node, Native.outcome()) :: {:unsettled, t} | :settled
  def notice(connector, node, change) do
    case connector.refs do
      %{^node => ref} -> {:unsettled, put_in(connector.attempts[ref].noticed, change)}
      %{} -> :settled
    end
  end

  @doc """
  Whether this message says that an attempt has ended, and how.
  """
  @spec ended(t, message :: term) :: {node, Native.outcome(), t} | :not_ours
  def ended(%{attempts: attempts} = connector, {ref, result}) when is_map_key(attempts, ref) do
    finish(connector, ref, if(result == :ok, do: :connected, else: :unreachable))
  end

  def ended(%{attempts: attempts} = connector, {:DOWN, ref, :process, _pid, _reason})
      when is_map_key(attempts, ref) do
    finish(connector, ref, :unreachable)
  end

  def ended(%{attempts: attempts} = connector, {__MODULE__, :overdue, ref})
      when is_map_key(attempts, ref) do
    Process.exit(attempts[ref].pid, :kill)
    finish(connector, ref, :unreachable)
  end

  def ended(_connector, _message), do: :not_ours

  defp finish(connector, ref, result) do
    {attempt, attempts} = Map.pop!(connector.attempts, ref)
    true = Process.demonitor(ref, [:flush])
    _ = Process.cancel_timer(attempt.timer)
    refs = Map.delete(connector.refs, attempt.node)

    {attempt.node, outcome(result, attempt.noticed),
     %{connector | attempts: attempts, refs: refs}}
  end

  defp outcome(:connected, ended) when ended in [:down, :timed_out], do: ended
  defp outcome(:unreachable, :connected), do: :connected
  defp outcome(result, _noticed), do: result

  @doc "Runs in the task."
  @spec attempt(State.t(), node) :: :ok | {:error, term}
  def attempt(%State{topology: topology, connect: connect, list_nodes: list_nodes}, node) do
    Log.drop_libcluster_lines()
    connect = {__MODULE__, :connect, [connect]}
    Cluster.Strategy.connect_nodes(topology, connect, list_nodes, [node])
  catch
    kind, reason ->
      words = Exception.format_banner(kind, reason, __STACKTRACE__)
      Witness.note(node, {:connect_crashed, words})
      :erlang.raise(kind, reason, __STACKTRACE__)
  end

  @doc "Calls the topology's `connect`."
  @spec connect({module, atom, list}, node) :: term
  def connect({module, function, arguments}, node) do
    _ = Witness.observe(node)
    apply(module, function, arguments ++ [node])
  end
end
