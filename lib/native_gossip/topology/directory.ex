defmodule NativeGossip.Topology.Directory do
  @moduledoc false
  # Finds the topologies that run on this node.
  #
  # There is no registry process, for two reasons. A topology's `Entry` must last exactly as long
  # as its strategy, even if our application stops or restarts, and two supervisors may use the
  # same topology name. Instead, each strategy keeps its entry in its own ETS table, and a
  # persistent term lists those tables. Readers skip the tables of strategies that have stopped.

  alias Cluster.Strategy.State
  alias NativeGossip.{Native, Options}
  alias NativeGossip.Options.{Enabled, Redacted, Release}
  alias NativeGossip.Output.Words
  alias NativeGossip.Topology.{Entry, Event}

  @doc """
  Registers the calling strategy. The other functions only find its topology once its `Loop`
  process has started.
  """
  @spec register(State.t(), Native.t(), Options.t(), [Event.t()]) :: Entry.t()
  def register(cluster, native, options, warnings) do
    entry = Entry.new(cluster, native, options, warnings)
    publish(Entry.tables())
    entry
  end

  # Strategies that start at the same time may overwrite each other's list. So each one checks for
  # tables that it has missed after it has written the list, and writes again if there are any.
  defp publish(tables) do
    :persistent_term.put(__MODULE__, tables)

    case Entry.tables() -- tables do
      [] -> :ok
      missed -> publish(tables ++ missed)
    end
  end

  @doc """
  Returns warnings about other topologies that clash with this one: those with the same name but
  other options, and those with another name that find the same nodes. An exact duplicate causes
  no warning, because an umbrella may start the same topology twice.
  """
  @spec clashes(Entry.t()) :: [Event.t()]
  def clashes(entry) do
    for other <- all(), warning = clash(entry, other), uniq: true do
      {:option_warning, %{warning: warning, other: other.topology}}
    end
  end

  defp clash(%{topology: name} = entry, %{topology: name} = other) do
    if not duplicate?(entry, other), do: :topology_twice
  end

  defp clash(entry, other), do: if(entry.fingerprint == other.fingerprint, do: :same_topology)

  defp duplicate?(entry, other) do
    keys = [:topology, :options, :fingerprint]
    Map.take(entry, keys) == Map.take(other, keys)
  end

  @doc "The other entries of a topology that runs several times with the same options."
  @spec duplicates(Entry.t()) :: [Entry.t()]
  def duplicates(entry),
    do: Enum.filter(all(), &(&1.table != entry.table and duplicate?(entry, &1)))

  @doc "All running topologies, sorted by name."
  @spec all() :: [Entry.t()]
  def all do
    :persistent_term.get(__MODULE__, [])
    |> Enum.map(&Entry.of_table/1)
    |> Enum.filter(&(&1 != nil and Entry.process(&1, :loop) != nil))
    |> Enum.sort_by(&{&1.topology, &1.strategy})
  end

  @doc "The running topologies that have the option `resolve`."
  @spec resolving() :: [Entry.t()]
  def resolving, do: Enum.filter(all(), & &1.options.resolve)

  @doc "The running topologies that want this repair."
  @spec repairing(Options.Schema.repair()) :: [Entry.t()]
  def repairing(repair), do: Enum.filter(all(), &(repair in &1.options.repair))

  @doc "The topology with this name or strategy, or nil. If a name runs twice, it is the first."
  @spec find(topology :: term | pid) :: Entry.t() | nil
  def find(wanted), do: List.first(matching(wanted))

  @spec matching(topology :: term | pid) :: [Entry.t()]
  def matching(wanted), do: Enum.filter(all(), &(wanted in [&1.topology, &1.strategy]))

  @doc "The name to assume if the user gives none: that of the only topology, or else `:lan`."
  @spec default_name() :: term
  def default_name do
    case Enum.uniq(Enum.map(all(), & &1.topology)) do
      [only] -> only
      _none_or_several -> :lan
    end
  end

  @doc "Like `find/1`, but raises if there is no such topology, or more than one."
  @spec find!(topology :: term | pid) :: Entry.t()
  def find!(wanted) do
    case matching(wanted) do
      [entry] ->
        entry

      [] ->
        raise ArgumentError,
              "#{Redacted.show(wanted)} isn't a running topology. #{running(all())}"

      several ->
        raise ArgumentError,
              "topology #{inspect(wanted)} runs #{length(several)} times. Pass the pid of a " <>
                "strategy instead: #{Words.list(several, &inspect(&1.strategy))}"
    end
  end

  defp running([]), do: why_none() || "Start the child NativeGossip, or Cluster.Supervisor"
  defp running(entries), do: "Running: #{Words.list(entries, &inspect(&1.topology))}"

  @doc "Why no topology runs, if this VM is one that starts none."
  @spec why_none() :: String.t() | nil
  def why_none do
    cond do
      not Enabled.enabled?() -> Enabled.explanation()
      Release.eval?() -> Release.eval_advice()
      true -> nil
    end
  end

  @doc "The supervisor of a strategy and its child spec, or nil if no supervisor can restart it."
  @spec child(Entry.t()) :: {supervisor :: pid, :supervisor.child_spec()} | nil
  def child(%Entry{strategy: strategy}) do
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
