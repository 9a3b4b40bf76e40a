defmodule NativeGossip.Topology.Connections do
  @moduledoc false
  # Keeps the Rust core informed about connections. It reports the outcome of each attempt to
  # connect, and each connection that begins or ends without such an attempt. This struct is part
  # of the strategy's state. The strategy traps exits, and passes unknown messages to `handle/2`.

  alias NativeGossip.Native
  alias NativeGossip.Topology.{Connector, Cookie, Entry, Reporter}

  # libcluster's default.
  @list_nodes {:erlang, :nodes, [:connected]}

  # In ms. A custom `list_nodes` may drop a node without a :nodedown, so connected peers are
  # checked again. The stock strategy notices such a loss within the same time.
  @refresh_interval 5_000

  @enforce_keys [:entry, :connector]
  defstruct @enforce_keys ++ [cuts: %{}]

  @typedoc """
  `cuts` has the connections that a repair is ending, each with the reason to report for its
  :nodedown.
  """
  @type t :: %__MODULE__{
          entry: Entry.t(),
          connector: Connector.t(),
          cuts: %{node => :down_after | :new_address}
        }

  @doc """
  How often the core asks the strategy to check a peer that is already connected, in ms. Returns
  nil (never) with Erlang's plain dial and libcluster's default `list_nodes`, because Erlang then
  reports every change with a :nodeup or :nodedown.
  """
  @spec refresh_interval(Cluster.Strategy.State.t()) :: 5_000 | nil
  def refresh_interval(cluster) do
    plain? = Entry.plain_connect?(cluster) and cluster.list_nodes == @list_nodes
    if plain?, do: nil, else: @refresh_interval
  end

  @doc """
  Makes the calling process follow this node's connections, including those that it already has.
  """
  @spec monitor(Entry.t()) :: t
  def monitor(entry) do
    :ok = :net_kernel.monitor_nodes(true, [:nodedown_reason, node_type: :all])
    connections = %__MODULE__{entry: entry, connector: Connector.new(entry.cluster)}
    Enum.reduce(Node.list(:connected), connections, &handle(&2, {:nodeup, &1, []}))
  end

  @doc "Starts an attempt, unless the node is connected already, or must not be dialled."
  @spec attempt(t, node, Connector.connect()) :: t
  def attempt(%__MODULE__{entry: entry} = connections, node, connect) do
    cond do
      default_list_nodes?(entry) and node in Node.list(:connected) ->
        report(connections, node, :watched)

      Cookie.withheld?(entry, node) ->
        report(connections, node, :unreachable)

      true ->
        %{connections | connector: Connector.start(connections.connector, node, connect)}
    end
  rescue
    # The VM has no room for another process.
    SystemLimitError -> report(connections, node, :unreachable)
  end

  @spec handle(t, message :: term) :: t
  def handle(connections, {:nodeup, node, _info}) when is_atom(node) do
    if default_list_nodes?(connections.entry) do
      report_connected(connections, node)
    else
      connections
    end
  end

  def handle(connections, {:nodedown, node, info}) when is_atom(node) and is_list(info) do
    ending = if info[:nodedown_reason] == :net_tick_timeout, do: :timed_out, else: :down
    {reason, cuts} = Map.pop(connections.cuts, node, ending)
    report(%{connections | cuts: cuts}, node, reason)
  end

  def handle(connections, {:cutting, node, reason}) when reason in [:down_after, :new_address] do
    %{connections | cuts: Map.put(connections.cuts, node, reason)}
  end

  def handle(connections, {:cut_expired, node}) do
    %{connections | cuts: Map.delete(connections.cuts, node)}
  end

  def handle(connections, message) do
    {outcome, connector} = Connector.handle(connections.connector, message)
    publish_warnings(connections.entry, Connector.warnings(connector))
    connections = %{connections | connector: connector}

    case outcome do
      {:connected, node} -> report_connected(connections, node)
      {:unreachable, node} -> report(connections, node, :unreachable)
      :ignore -> connections
    end
  end

  @spec stop(t) :: :ok
  def stop(connections), do: Connector.stop(connections.connector)

  defp publish_warnings(entry, warnings) do
    if warnings != Entry.note(entry, :callback_warnings) do
      Entry.put_note(entry, :callback_warnings, warnings)
      Enum.each(warnings, &Reporter.report(entry, &1))
    end
  end

  # A custom `connect` may succeed without an Erlang connection, and then no :nodedown will come.
  defp report_connected(connections, node) do
    outcome = if node in Node.list(:connected), do: :watched, else: :connected
    report(connections, node, outcome)
  end

  defp report(%__MODULE__{entry: entry} = connections, node, outcome) do
    :ok = Native.report(entry.native, node, outcome)
    %{connections | connector: Connector.forget(connections.connector, node)}
  end

  defp default_list_nodes?(entry), do: entry.cluster.list_nodes == @list_nodes
end
