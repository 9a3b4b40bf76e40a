defmodule NativeGossip.Topology.Directory do
  @moduledoc false
  # Finds the topologies that run on this node, and their processes.
  #
  # Each strategy owns an ETS table with this module's name. So an entry lasts exactly as long as its strategy, whatever
  # happens to the application, and two supervisors may use the same topology name.

  alias NativeGossip.{Native, Options}
  alias NativeGossip.Output.Words
  alias NativeGossip.Topology.Event

  @typedoc "`options` has no secret, so that crash reports and `:sys.get_state/1` can't show it."
  @type entry :: %{
          topology: term,
          strategy: pid,
          native: Native.t(),
          table: :ets.tid(),
          options: map,
          heartbeat_form: Options.heartbeat_form(),
          warnings: [Event.t()],
          fingerprint: non_neg_integer
        }

  @doc "Registers the caller's topology. It is found as soon as it has a `:loop`."
  @spec register(topology :: term, Native.t(), Options.t(), [Event.t()]) :: entry
  def register(topology, native, options, warnings) do
    entry = %{
      topology: topology,
      strategy: self(),
      native: native,
      table: :ets.new(__MODULE__, [:public]),
      options: options |> Map.from_struct() |> Map.delete(:secret),
      heartbeat_form: Options.heartbeat_form(options),
      warnings: warnings ++ duplicate(options),
      fingerprint: fingerprint(options)
    }

    put(entry, :entry, entry)
    entry
  end

  @doc "Stores what changes while a topology runs, such as the pid of one of its processes."
  @spec put(entry, key :: term, value :: term) :: :ok
  def put(entry, key, value) do
    true = :ets.insert(entry.table, {key, value})
    :ok
  rescue
    # The strategy has just stopped.
    ArgumentError -> :ok
  end

  @doc "Like `put/3`, for a key `{kind, name}`. All keys of that kind are dropped if the table has too many."
  @spec put_bounded(entry, key :: {atom, term}, value :: term) :: :ok
  def put_bounded(entry, {kind, _name} = key, value) do
    size = :ets.info(entry.table, :size)

    if is_integer(size) and size > 100 + 2 * entry.options.max_peers,
      do: :ets.match_delete(entry.table, {{kind, :_}, :_})

    put(entry, key, value)
  end

  @spec get(%{:table => :ets.table(), optional(atom) => term}, key :: term) :: term
  def get(entry, key) do
    :ets.lookup_element(entry.table, key, 2)
  rescue
    ArgumentError -> nil
  end

  @spec take(entry, key :: term) :: term
  def take(entry, key),
    do: with([{^key, value}] <- :ets.take(entry.table, key), do: value, else: ([] -> nil))

  # A warning if a running topology already finds the same nodes.
  defp duplicate(options) do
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
    entries =
      for table <- :ets.all(),
          :ets.info(table, :name) == __MODULE__,
          entry = get(%{table: table}, :entry),
          get(entry, :loop),
          do: entry

    Enum.sort_by(entries, &{&1.topology, &1.strategy})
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

  defp running([]), do: "Start the child NativeGossip, or Cluster.Supervisor"
  defp running(entries), do: "Running: #{Words.list(entries, &inspect(&1.topology))}"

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
