defmodule NativeGossip.Dev.Inside do
  @moduledoc """
  What is done inside a node, by `NativeGossip.Dev.Beam.call/4`.

  Everything is named by its topology and looked up where it runs: the pid of a process does not
  survive the moment at which its node gets a name.
  """

  @doc "Starts these topologies as an application would; they outlive the call."
  @spec start_cluster(keyword) :: :ok
  def start_cluster(topologies) do
    # A start that fails would end the call before its reason could be said.
    Process.flag(:trap_exit, true)

    case Cluster.Supervisor.start_link([topologies, [name: __MODULE__]]) do
      {:ok, supervisor} ->
        Process.unlink(supervisor)
        :ok

      {:error, reason} ->
        raise "the topologies do not start: " <> Exception.format_exit(reason)
    end
  end

  @doc """
  The same under a supervisor that never gives up: `Cluster.Supervisor` gives up at the fourth
  restart within five seconds, and is started again.
  """
  @spec start_lasting_cluster(keyword) :: :ok
  def start_lasting_cluster(topologies) do
    child = {Cluster.Supervisor, [topologies, [name: __MODULE__]]}
    options = [strategy: :one_for_one, max_restarts: 1_000_000]
    {:ok, supervisor} = Supervisor.start_link([child], options)
    Process.unlink(supervisor)
    :ok
  end

  @doc """
  Starts children in their order, as the supervisor of an application does; they outlive the call.
  """
  @spec start_application([Supervisor.child_spec() | {module, term}]) :: :ok
  def start_application(children) do
    {:ok, supervisor} = Supervisor.start_link(children, strategy: :one_for_one)
    Process.unlink(supervisor)
    stop_with_vm(supervisor)
  end

  # After SIGTERM, the VM stops its applications before it kills all other processes. So an
  # application stands in for the supervisor, and stops it. Starting the children in a real one
  # would log a failed start as a crash, and give them that application's name as a default.
  defp stop_with_vm(supervisor) do
    name = :"application_#{System.unique_integer([:positive])}"
    :ok = :application.load({:application, name, mod: {__MODULE__, supervisor}})
    :application.start(name)
  end

  @doc false
  @spec start(:normal, supervisor :: pid) :: {:ok, pid, pid}
  def start(:normal, supervisor) do
    {:ok, empty} = Supervisor.start_link([], strategy: :one_for_one)
    {:ok, empty, supervisor}
  end

  @doc false
  @spec stop(supervisor :: pid) :: :ok
  def stop(supervisor) do
    if Process.alive?(supervisor),
      do: Supervisor.stop(supervisor, :shutdown, :infinity),
      else: :ok
  end

  @doc """
  Gives the node a name, but no listener. It then sends heartbeats, accepts no connections, and
  needs no epmd.
  """
  @spec become(node) :: :ok
  def become(name) do
    {:ok, _} = :net_kernel.start(name, %{name_domain: :longnames, dist_listen: false})
    :ok
  end

  @doc "What `NativeGossip.Telemetry.poll/0` measures for the last topology."
  @spec gauges :: map
  def gauges do
    :ok = :telemetry.attach(self(), [:native_gossip, :cluster, :polled], &__MODULE__.keep/4, nil)
    NativeGossip.Telemetry.poll()
    :ok = :telemetry.detach(self())
    Process.delete(:gauges)
  end

  @doc false
  @spec keep([atom], map, map, nil) :: term
  def keep(_event, measurements, _metadata, nil), do: Process.put(:gauges, measurements)

  @doc "The connected nodes that answer in time."
  @spec answering(timeout) :: [node]
  def answering(timeout \\ 300),
    do: for({:ok, node} <- :erpc.multicall(Node.list(), :erlang, :node, [], timeout), do: node)

  @doc "Keeps traffic on all connections."
  @spec keep_calling :: no_return
  def keep_calling do
    _ = answering()
    Process.sleep(50)
    keep_calling()
  end

  @spec stop_cluster :: :ok
  def stop_cluster, do: Supervisor.stop(__MODULE__)

  @doc "Stops the supervisors of `start_application/1` that have a topology."
  @spec stop_application :: :ok
  def stop_application do
    Enum.each(NativeGossip.topologies(), fn {_topology, strategy} ->
      {:parent, cluster_supervisor} = Process.info(strategy, :parent)
      {:parent, application_supervisor} = Process.info(cluster_supervisor, :parent)
      Supervisor.stop(application_supervisor)
    end)
  end

  @doc "The strategy's process, or nil between its end and its restart."
  @spec strategy(atom) :: pid | nil
  def strategy(topology) do
    Enum.find_value(Supervisor.which_children(__MODULE__), fn
      {^topology, pid, _, _} when is_pid(pid) -> pid
      _ -> nil
    end)
  catch
    :exit, _ -> nil
  end

  @doc "The counters of the strategy, or nil between its end and its restart."
  @spec counters(atom) :: %{atom => non_neg_integer} | nil
  def counters(topology) do
    if pid = strategy(topology), do: NativeGossip.counters(pid)
  rescue
    # It has ended meanwhile.
    ArgumentError -> nil
  end
end
