defmodule NativeGossip.Topology.Connector do
  @moduledoc false
  # The connection attempts in flight. Each runs in a linked task, because a silent peer blocks it
  # for seconds. If the topology has its own `connect` or `list_nodes`, they take turns in a
  # `CallbackQueue` instead. The core limits their number. The owner traps exits and passes
  # unknown messages to `handle/2`.

  alias Cluster.Strategy.State
  alias NativeGossip.Topology.{CallbackQueue, Distribution, Entry, Event, LogFilter}

  # Erlang allows up to three periods of `net_setuptime` (7 s by default) to set up a connection.
  # An attempt gets one more, for the strategy's dry run, and is *overdue* after that. It can
  # still hang then: net_kernel may be blocked by a lookup or a stuck TLS connection, and a
  # telemetry handler runs inside the attempt.
  @periods 4

  # The free processes that a dial needs, with some to spare.
  @dial_room 16

  @enforce_keys [:cluster, :deadline, :queue]
  defstruct @enforce_keys ++ [attempts: %{}, drained?: false]

  @type t :: %__MODULE__{attempts: %{reference => node}, queue: CallbackQueue.t()}

  @typedoc "Calls `Cluster.Strategy.connect_nodes/4` for one node."
  @type connect :: (State.t(), node -> :ok | {:error, term})

  @spec new(State.t()) :: t
  def new(cluster) do
    deadline = @periods * Distribution.setup_time()
    %__MODULE__{cluster: cluster, deadline: deadline, queue: %CallbackQueue{patience: deadline}}
  end

  @spec start(t, node, connect) :: t
  def start(%{cluster: cluster} = connector, node, connect) do
    cond do
      # The core may have announced the node just before it learnt of the drain.
      connector.drained? ->
        connector

      Entry.builtin?(cluster.connect) and Entry.builtin?(cluster.list_nodes) ->
        start_task(connector, node, connect)

      # The node's earlier attempt will be reported, so the queue needn't have it twice.
      node in Map.values(connector.attempts) ->
        connector

      true ->
        enqueue(connector, node, connect)
    end
  end

  defp start_task(connector, node, connect) do
    task = Task.async(__MODULE__, :attempt, [connector.cluster, node, connect])
    _ = Process.send_after(self(), {:overdue, task}, connector.deadline)
    put_in(connector.attempts[task.ref], node)
  end

  defp enqueue(%{cluster: cluster} = connector, node, connect) do
    ref = make_ref()
    call = fn -> attempt(cluster, node, connect) end
    queue = CallbackQueue.push(connector.queue, ref, node, call)
    %{connector | attempts: Map.put(connector.attempts, ref, node), queue: queue}
  end

  @doc """
  Forgets the attempts to connect to a node, as when a :nodeup or :nodedown has overtaken them.
  One that waits for its turn is dropped. If one is running, `handle/2` will ignore its outcome.
  """
  @spec forget(t, node) :: t
  def forget(connector, node) do
    attempts = Map.reject(connector.attempts, fn {_ref, other} -> other == node end)
    %{connector | attempts: attempts, queue: CallbackQueue.drop(connector.queue, node)}
  end

  @doc """
  Returns the outcome if this message ends an attempt. The caller must then call `forget/2`, or
  the :DOWN of a task that has succeeded would count as a failure.

  A task that is overdue is killed here, and ends when its :DOWN arrives. Otherwise a task that
  hangs in net_kernel or in a telemetry handler would keep the core from ever asking for that node
  again.

  After `:drained`, which `NativeGossip.drain/1` sends, no attempt begins.
  """
  @spec handle(t, message :: term) :: {{:connected | :unreachable, node} | :ignore, t}
  def handle(connector, {:overdue, %Task{pid: pid}}) do
    Process.exit(pid, :kill)
    {:ignore, connector}
  end

  def handle(connector, :drained) do
    waiting = CallbackQueue.waiting(connector.queue)
    {:ignore, Enum.reduce(waiting, %{connector | drained?: true}, &forget(&2, &1))}
  end

  def handle(connector, message) do
    queue = CallbackQueue.handle(connector.queue, message)
    {outcome(connector.attempts, message), %{connector | queue: queue}}
  end

  defp outcome(attempts, {ref, result}) when is_map_key(attempts, ref),
    do: {if(result == :ok, do: :connected, else: :unreachable), attempts[ref]}

  defp outcome(attempts, {:DOWN, ref, _, _, _crash}) when is_map_key(attempts, ref),
    do: {:unreachable, attempts[ref]}

  defp outcome(_attempts, _other), do: :ignore

  @doc "The warning about a call of the topology's own callbacks that is overdue, if any."
  @spec warnings(t) :: [Event.t()]
  def warnings(%{queue: %{overdue: nil}}), do: []
  def warnings(%{queue: %{overdue: node}}), do: [{:callback_slow, %{node: node}}]

  @doc "Ends the process that runs the topology's own callbacks."
  @spec stop(t) :: :ok
  def stop(connector), do: CallbackQueue.stop(connector.queue)

  @doc "Makes an attempt in the calling process."
  @spec attempt(State.t(), node, connect) :: :ok | {:error, term}
  def attempt(%State{} = cluster, node, connect) do
    LogFilter.enable()
    load([cluster.list_nodes])
    connect.(%{cluster | connect: {__MODULE__, :observed, [cluster.connect]}}, node)
  catch
    kind, reason ->
      emit(:crashed, %{node: node, reason: Exception.format_banner(kind, reason, __STACKTRACE__)})
      :erlang.raise(kind, reason, __STACKTRACE__)
  after
    emit(:ended, %{node: node})
  end

  @doc """
  Loads the modules of these callbacks. libcluster treats a callback as undefined if its module
  isn't loaded yet.
  """
  @spec load([{module, atom, list}]) :: :ok
  def load(callbacks), do: Enum.each(callbacks, &Code.ensure_loaded(elem(&1, 0)))

  @doc """
  Wraps the topology's `connect`, to emit an event just before libcluster calls it. If the VM has
  no room for a dial, the attempt fails without that call.
  """
  @spec observed({module, atom, list}, node) :: term
  def observed({module, function, arguments}, node) do
    emit(:started, %{node: node})
    room_for_dial?() and apply(module, function, arguments ++ [node])
  end

  # net_kernel crashes if it can't start the processes of a dial, and that stops the node.
  @spec room_for_dial?() :: boolean
  defp room_for_dial?,
    do: :erlang.system_info(:process_limit) - :erlang.system_info(:process_count) > @dial_room

  # These events aren't public: they are for `Diagnosis.Witness`, whose handler runs in the
  # process that connects.
  defp emit(step, facts), do: :telemetry.execute([__MODULE__, step], %{}, facts)
end
