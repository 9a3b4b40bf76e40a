defmodule NativeGossip.Topology.Connector do
  @moduledoc false
  # The connection attempts in flight. Each runs in a linked task, because a silent peer blocks it for seconds. The core
  # limits their number. The owner traps exits and passes unknown messages to `ended/2`.

  alias Cluster.Strategy.State
  alias NativeGossip.Topology.{Distribution, LogFilter}

  # The deadline is for a custom `connect` that hangs. Erlang gives each of these steps `net_setuptime` (7 s by default)
  # and should time out first: finding the port, connecting, and two rounds of the handshake.
  @steps 4

  @enforce_keys [:cluster, :deadline]
  defstruct @enforce_keys ++ [attempts: %{}]

  @type t :: %__MODULE__{attempts: %{reference => node}}

  @spec new(State.t()) :: t
  def new(cluster),
    do: %__MODULE__{cluster: cluster, deadline: @steps * Distribution.setup_time()}

  @spec start(t, node) :: t
  def start(connector, node) do
    task = Task.async(__MODULE__, :attempt, [connector.cluster, node])
    _ = Process.send_after(self(), {:overdue, task}, connector.deadline)
    put_in(connector.attempts[task.ref], node)
  end

  @doc "Ignores the outcome of an attempt that a :nodeup or :nodedown has overtaken."
  @spec forget(t, node) :: t
  def forget(connector, node),
    do: %{connector | attempts: Map.reject(connector.attempts, &match?({_, ^node}, &1))}

  @doc "Returns the node and the outcome if this message ends an attempt."
  @spec ended(t, message :: term) :: {node, :connected | :unreachable} | nil
  def ended(%{attempts: attempts}, {ref, :ok}) when is_map_key(attempts, ref),
    do: {attempts[ref], :connected}

  def ended(%{attempts: attempts}, {:DOWN, ref, _, _, _}) when is_map_key(attempts, ref),
    do: {attempts[ref], :unreachable}

  def ended(_connector, message) do
    with {:overdue, %Task{pid: pid}} <- message, do: Process.exit(pid, :kill)
    nil
  end

  @doc "Runs in the task."
  @spec attempt(State.t(), node) :: :ok | {:error, term}
  def attempt(%State{topology: topology, connect: connect, list_nodes: list_nodes}, node) do
    LogFilter.enable()

    Cluster.Strategy.connect_nodes(topology, {__MODULE__, :connect, [connect]}, list_nodes, [node])
  catch
    kind, reason ->
      emit(:crashed, %{node: node, reason: Exception.format_banner(kind, reason, __STACKTRACE__)})
      :erlang.raise(kind, reason, __STACKTRACE__)
  end

  @doc "Calls the topology's `disconnect` in a process of its own. The :nodedown reports the outcome."
  @spec disconnect(State.t(), node) :: pid
  def disconnect(%State{} = cluster, node) do
    Process.spawn(__MODULE__, :disconnecting, [cluster, node], priority: :high)
  end

  @doc false
  @spec disconnecting(State.t(), node) :: :ok | {:error, term}
  def disconnecting(%State{topology: topology} = cluster, node) do
    LogFilter.enable()
    Cluster.Strategy.disconnect_nodes(topology, cluster.disconnect, cluster.list_nodes, [node])
  end

  @doc "Calls the topology's `connect`."
  @spec connect({module, atom, list}, node) :: term
  def connect({module, function, arguments}, node) do
    emit(:started, %{node: node})
    apply(module, function, arguments ++ [node])
  end

  # These events aren't public. Their handler runs in the process that connects.
  defp emit(step, facts), do: :telemetry.execute([__MODULE__, step], %{}, facts)
end
