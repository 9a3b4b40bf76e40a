defmodule NativeGossip.Topology.Directory do
  @moduledoc false
  # Finds the topologies that run on this node, and asks them for their state.
  # The registry has duplicate keys because two supervisors may use the same topology name.

  alias NativeGossip.{Events, Native, Options, Peer, Prober, Status, Words}
  alias NativeGossip.Topology.Loop

  # A loop that has a scheduler answers within milliseconds.
  @timeout_ms 5_000

  @type entry :: %{
          topology: term,
          strategy: pid,
          native: Native.t(),
          loop: pid,
          prober: pid | nil,
          fingerprint: non_neg_integer
        }

  @spec child_spec(term) :: Supervisor.child_spec()
  def child_spec(_), do: Registry.child_spec(keys: :duplicate, name: __MODULE__)

  @doc """
  Registers the caller's topology, and links the caller to the returned process. Returns nil if the application isn't
  started: the strategy then works, but can't be found.
  """
  @spec register(topology :: term, Options.t(), parts :: map) :: pid | nil
  def register(topology, options, parts) do
    if Process.whereis(__MODULE__) do
      # After a crash, the registry and the strategies restart at the same time. This waits for the registry.
      _ = Supervisor.which_children(__MODULE__)
      parts = Map.put(parts, :fingerprint, fingerprint(options))
      {:ok, registry} = Registry.register(__MODULE__, topology, parts)
      registry
    end
  end

  @doc "A warning if a running topology already finds the same nodes."
  @spec duplicate(Options.t()) :: [Events.t()]
  def duplicate(options) do
    case Enum.find(all(), &(&1.fingerprint == fingerprint(options))) do
      nil -> []
      %{topology: other} -> [{:option_warning, %{warning: :same_topology, other: other}}]
    end
  end

  defp fingerprint(options),
    do: :erlang.phash2(Map.take(options, [:multicast_addr, :port, :secret, :cluster]))

  @doc "All running topologies, sorted by name."
  @spec all() :: [entry]
  def all do
    everything = [{{:"$1", :"$2", :"$3"}, [], [{{:"$1", :"$2", :"$3"}}]}]

    # A process keeps its entry for a moment after it exits.
    for {topology, strategy, parts} <- Enum.sort(Registry.select(__MODULE__, everything)),
        Process.alive?(strategy),
        do: Map.merge(parts, %{topology: topology, strategy: strategy})
  rescue
    # The registry isn't running.
    ArgumentError -> []
  end

  @spec find!(topology :: term | pid) :: entry
  def find!(wanted) do
    entries = all()

    case Enum.filter(entries, &(wanted in [&1.topology, &1.strategy])) do
      [entry] ->
        entry

      [] ->
        raise ArgumentError, "#{inspect(wanted)} isn't a running topology. #{running(entries)}"

      several ->
        raise ArgumentError,
              "topology #{inspect(wanted)} runs #{length(several)} times. " <>
                "Pass the pid of a strategy instead: #{Words.list(several, &inspect(&1.strategy))}"
    end
  end

  defp running([]),
    do: "Start the application :native_gossip, then Cluster.Supervisor with NativeGossip.Strategy"

  defp running(entries), do: "Running: #{Words.list(entries, &inspect(&1.topology))}"

  @doc "The status and the peers of a topology."
  @spec snapshot(entry) :: {:ok, {Status.t(), [Peer.t()]}} | {:error, Exception.t()}
  def snapshot(entry) do
    case Loop.snapshot(entry.loop, entry.native, @timeout_ms) do
      {:ok, facts} -> {:ok, Status.new(entry.topology, facts, Prober.results(entry.prober))}
      {:error, reason} -> {:error, exception(reason, "topology #{inspect(entry.topology)}")}
    end
  end

  @spec snapshot!(entry) :: {Status.t(), [Peer.t()]}
  def snapshot!(entry) do
    case snapshot(entry) do
      {:ok, snapshot} -> snapshot
      {:error, exception} -> raise exception
    end
  end

  defp exception(:stopped, topology), do: ArgumentError.exception("#{topology} has stopped")

  defp exception(:own_loop, topology) do
    RuntimeError.exception(
      "#{topology} can't answer its own telemetry handler. Ask from another process"
    )
  end

  defp exception(:timeout, topology) do
    RuntimeError.exception(
      "#{topology} didn't answer within #{Words.span(@timeout_ms)}. Check the load of this host, " <>
        "or start the VM with more dirty IO schedulers (+SDio 16)"
    )
  end

  @doc "The supervisor of a strategy and its child spec, or nil if no supervisor can restart it."
  @spec child(entry) :: {supervisor :: pid, :supervisor.child_spec()} | nil
  def child(%{strategy: strategy}) do
    with {:parent, parent} when is_pid(parent) <- Process.info(strategy, :parent),
         {:supervisor, _module, _arity} <- :proc_lib.translate_initial_call(parent),
         children = Supervisor.which_children(parent),
         {id, _, _, _} when id != :undefined <- List.keyfind(children, strategy, 1),
         {:ok, %{restart: restart} = spec} when restart != :temporary <-
           :supervisor.get_childspec(parent, id) do
      {parent, spec}
    else
      _other -> nil
    end
  end
end
