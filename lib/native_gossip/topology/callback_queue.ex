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

  alias NativeGossip.Util.Spawn

  # In ms. A callback may trap exits. It then has this long to return when its owner stops.
  @stop_ms 1_000

  defstruct runner: nil, running: nil, waiting: []

  @type t :: %__MODULE__{
          runner: {pid, monitor :: reference} | nil,
          running: reference | nil,
          waiting: [{reference, (() -> term)}]
        }

  @doc """
  Queues a call, which must not raise. The owner gets `{ref, result}`. The result is an error if
  the runner dies during the call, or can't be started.
  """
  @spec push(t, reference, (() -> term)) :: t
  def push(queue, ref, call), do: run_next(%{queue | waiting: queue.waiting ++ [{ref, call}]})

  @doc "Drops these calls, unless they have begun."
  @spec drop(t, [reference]) :: t
  def drop(queue, refs),
    do: %{queue | waiting: Enum.reject(queue.waiting, &(elem(&1, 0) in refs))}

  @spec handle(t, message :: term) :: t
  def handle(%{running: ref} = queue, {ref, _result}), do: run_next(%{queue | running: nil})

  # A process that a callback has linked to may take the runner down. The next call gets a new
  # one.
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

  defp run_next(%{running: nil, waiting: [{ref, call} | waiting]} = queue) do
    runner = queue.runner || start_runner()

    case runner do
      {pid, _monitor} -> send(pid, {__MODULE__, ref, call})
      nil -> send(self(), {ref, {:error, :system_limit}})
    end

    %{queue | runner: runner, running: ref, waiting: waiting}
  end

  defp run_next(busy_or_empty), do: busy_or_empty

  defp start_runner do
    owner = self()
    if pid = Spawn.if_room(fn -> serve(owner) end, [:link]), do: {pid, Process.monitor(pid)}
  end

  defp serve(owner) do
    receive do
      {__MODULE__, ref, call} -> send(owner, {ref, call.()})
      {:EXIT, ^owner, reason} -> exit(reason)
      _left_by_a_callback -> :ok
    end

    serve(owner)
  end
end
