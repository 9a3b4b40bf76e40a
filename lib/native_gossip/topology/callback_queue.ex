defmodule NativeGossip.Topology.CallbackQueue do
  @moduledoc false
  # Runs a topology's own `connect` and `list_nodes` as the stock strategy does: one call at a
  # time, in one lasting process, for however long it takes. Such a function may do far more than
  # dial. If it joins a database, calls that overlap can deadlock, and a call that is killed
  # leaves the join half done. It may also own tables, or link to processes.
  #
  # This struct is part of its owner's state. The owner traps exits, and passes its messages to
  # `handle/2`. The calls that wait stay here, and not in the mailbox of the *runner*. So they can
  # be dropped, a callback can't receive them, and they aren't lost if the runner dies.
  #
  # As with the stock strategy, a crash ends the runner, and so frees the locks and names of the
  # call that has crashed. The next call gets a new runner.

  # In ms. A callback that traps exits has this long to return when its owner stops. The owner's
  # supervisor waits 5 s.
  @stop_ms 4_000

  @enforce_keys [:patience]
  defstruct @enforce_keys ++ [runner: nil, running: nil, waiting: [], overdue: nil]

  @typedoc "`overdue` is the node of the running call, once that has lasted `patience` ms."
  @type t :: %__MODULE__{
          patience: non_neg_integer,
          runner: {pid, monitor :: reference} | nil,
          running: reference | nil,
          waiting: [{reference, node, (... -> term)}],
          overdue: node | nil
        }

  @doc """
  Queues the call for a node. The owner gets `{ref, result}`. The result is an error if the runner
  dies during the call, or can't be started.
  """
  @spec push(t, reference, node, (... -> term)) :: t
  def push(queue, ref, node, call),
    do: run_next(%{queue | waiting: queue.waiting ++ [{ref, node, call}]})

  @doc "Drops the call for a node, unless it has begun."
  @spec drop(t, node) :: t
  def drop(queue, node), do: %{queue | waiting: List.keydelete(queue.waiting, node, 1)}

  @doc "The nodes whose calls haven't begun."
  @spec waiting(t) :: [node]
  def waiting(queue), do: for({_ref, node, _call} <- queue.waiting, do: node)

  @spec handle(t, message :: term) :: t
  def handle(%{running: ref} = queue, {ref, _result}),
    do: run_next(%{queue | running: nil, overdue: nil})

  def handle(%{running: ref} = queue, {:overdue, ref, node}), do: %{queue | overdue: node}

  def handle(%{runner: {_pid, monitor}} = queue, {:DOWN, monitor, _, _, reason}) do
    if queue.running, do: send(self(), {queue.running, {:error, reason}})
    %{queue | runner: nil}
  end

  def handle(queue, _other), do: queue

  @doc "Ends the runner as a supervisor would end the stock strategy, even during a call."
  @spec stop(t) :: :ok
  def stop(%{runner: nil}), do: :ok

  def stop(%{runner: {pid, monitor}}) do
    Process.exit(pid, :shutdown)

    receive do
      {:DOWN, ^monitor, _, _, _} -> :ok
    after
      @stop_ms -> Process.exit(pid, :kill)
    end

    :ok
  end

  defp run_next(%{running: nil, waiting: [{ref, node, call} | waiting]} = queue) do
    runner = queue.runner || start_runner()

    case runner do
      {pid, _monitor} -> send(pid, {__MODULE__, ref, call})
      nil -> send(self(), {ref, {:error, :system_limit}})
    end

    _timer = Process.send_after(self(), {:overdue, ref, node}, queue.patience)
    %{queue | runner: runner, running: ref, waiting: waiting}
  end

  defp run_next(busy_or_empty), do: busy_or_empty

  # The runner is a task, because that logs its crash.
  defp start_runner do
    owner = self()
    {:ok, pid} = Task.start_link(fn -> serve(owner) end)
    {pid, Process.monitor(pid)}
  rescue
    SystemLimitError -> nil
  end

  defp serve(owner) do
    receive do
      {__MODULE__, ref, call} -> send(owner, {ref, call.()})
      {:EXIT, ^owner, _reason} -> exit(:shutdown)
      _left_by_a_callback -> :ok
    end

    serve(owner)
  end
end
