defmodule NativeGossip.Topology.Entry do
  @moduledoc false
  # A running topology: what was fixed at its start, and a table for what its processes share.
  #
  # | key in `table` | written by |
  # |---|---|
  # | `:entry` | the strategy, once |
  # | `{:process, role}` | each process, when it starts |
  # | `{:note, subject}` | the strategy or a helper, for the status |
  #
  # `Dialler` owns the contents of `dials`. Both tables are deleted when the strategy stops.

  alias Cluster.Strategy.State
  alias NativeGossip.{Native, Options}
  alias NativeGossip.Topology.Event
  alias NativeGossip.Util.SharedTable

  @enforce_keys [
    :topology,
    :cluster,
    :strategy,
    :native,
    :options,
    :heartbeat_form,
    :warnings,
    :fingerprint,
    :table,
    :dials
  ]
  defstruct @enforce_keys

  @typedoc """
  Neither `cluster` nor `options` has the secret, so crash reports and `:sys.get_state/1` can't
  show it.
  """
  @type t :: %__MODULE__{
          topology: term,
          cluster: State.t(),
          strategy: pid,
          native: Native.t(),
          options: map,
          heartbeat_form: Options.heartbeat_form(),
          warnings: [Event.t()],
          fingerprint: non_neg_integer,
          table: :ets.tid(),
          dials: :ets.tid()
        }

  @type role :: :loop | :reporter | :watchdog | :prober

  @type subject :: :seeds | :seed_warnings | :callback_warnings | :socket_limits | :mnesia_apart

  @doc "Creates the entry of the calling strategy."
  @spec new(State.t(), Native.t(), Options.t(), [Event.t()]) :: t
  def new(%State{} = cluster, native, %Options{} = options, warnings) do
    entry = %__MODULE__{
      topology: cluster.topology,
      cluster: %{cluster | config: []},
      strategy: self(),
      native: native,
      options: options |> Map.from_struct() |> Map.delete(:secret),
      heartbeat_form: Options.heartbeat_form(options),
      warnings: warnings,
      fingerprint: fingerprint(options),
      table: :ets.new(__MODULE__, [:public]),
      dials: :ets.new(:native_gossip_dials, [:public])
    }

    SharedTable.put(entry.table, :entry, entry)
    entry
  end

  # A number that is the same for topologies that find the same nodes.
  defp fingerprint(options) do
    :erlang.phash2(Map.take(options, [:multicast_addr, :port, :secret, :cluster]))
  end

  @doc """
  Whether `connect` is exactly Erlang's dial, so that its steps and its outcome are known. Any
  other function may reach a peer that Erlang can't, or be misspelt.
  """
  @spec plain_connect?(State.t()) :: boolean
  def plain_connect?(%{connect: connect}),
    do: connect in [{:net_kernel, :connect_node, []}, {Node, :connect, []}]

  @doc """
  Whether `connect` is any function of `:net_kernel` or `Node`, such as `hidden_connect_node/1`.
  Unlike one of the user's own, it dials every node that it gets.
  """
  @spec builtin_connect?(State.t()) :: boolean
  def builtin_connect?(%{connect: {module, _function, _args}}), do: module in [:net_kernel, Node]

  @doc "Whether a callback is a function of Erlang or Elixir, and not one of the user's own."
  @spec builtin?(callback :: {module, atom, list} | nil) :: boolean
  def builtin?(callback),
    do: match?({module, _, _} when module in [:net_kernel, :erlang, Node], callback)

  @doc """
  Whether `connect` or `list_nodes` is built in. The connections then are Erlang's, even if the
  user's own function makes them.
  """
  @spec builtin_connect_or_list?(State.t()) :: boolean
  def builtin_connect_or_list?(%{connect: connect, list_nodes: list_nodes}),
    do: builtin?(connect) or builtin?(list_nodes)

  @doc "The addresses that a peer's heartbeats come from. There are none if it isn't heard."
  @spec sources(t, name :: String.t()) :: [:inet.ip_address()]
  def sources(entry, name) do
    case Native.place(entry.native, name) do
      nil -> []
      place -> List.wrap(place.source) ++ place.addresses
    end
  end

  @doc "The hidden nodes that a loop hears. The others are consoles and tools."
  @spec hidden_peers(Native.t()) :: [node]
  def hidden_peers(native), do: Enum.filter(Node.list(:hidden), &Native.place(native, "#{&1}"))

  @doc "The tables of all entries in this VM. This looks at every ETS table."
  @spec tables() :: [:ets.table()]
  def tables, do: Enum.filter(:ets.all(), &(:ets.info(&1, :name) == __MODULE__))

  @doc "The entry that a table belongs to, or nil if its strategy has stopped."
  @spec of_table(:ets.table()) :: t | nil
  def of_table(table), do: SharedTable.get(table, :entry)

  @spec put_process(t, role, pid) :: :ok
  def put_process(entry, role, pid), do: SharedTable.put(entry.table, {:process, role}, pid)

  @spec process(t, role) :: pid | nil
  def process(entry, role), do: SharedTable.get(entry.table, {:process, role})

  @spec put_note(t, subject, list) :: :ok
  def put_note(entry, subject, list), do: SharedTable.put(entry.table, {:note, subject}, list)

  @spec note(t, subject) :: list
  def note(entry, subject), do: SharedTable.get(entry.table, {:note, subject}) || []
end
