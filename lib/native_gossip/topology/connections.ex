defmodule NativeGossip.Topology.Connections do
  @moduledoc false
  # Tells the core what becomes of connections: the outcome of each attempt, and each one that begins or ends without us.
  # This is the strategy's state. It traps exits, and passes all other messages to `handle/2`.

  alias NativeGossip.{Epmd, Native}
  alias NativeGossip.Topology.{Connector, Cut, Entry}

  # libcluster's defaults.
  @list_nodes {:erlang, :nodes, [:connected]}
  @connect {:net_kernel, :connect_node, []}

  # In ms. A custom `list_nodes` may drop a node without a :nodedown. The stock strategy notices within this time.
  @refresh_interval 5_000

  @enforce_keys [:entry, :connector]
  defstruct @enforce_keys ++ [cuts: %{}]

  @typedoc "`cuts` has the connections that the watchdog is ending, with its reason."
  @type t :: %__MODULE__{
          entry: Entry.t(),
          connector: Connector.t(),
          cuts: %{node => Cut.reason()}
        }

  @doc "How often connected peers are announced again. With libcluster's defaults, Erlang reports every change."
  @spec refresh_interval(Cluster.Strategy.State.t()) :: 5_000 | nil
  def refresh_interval(%{connect: @connect, list_nodes: @list_nodes}), do: nil
  def refresh_interval(_custom), do: @refresh_interval

  @doc "Makes the calling process follow this node's connections, including those that it already has."
  @spec monitor(Entry.t()) :: t
  def monitor(entry) do
    :ok = :net_kernel.monitor_nodes(true, [:nodedown_reason, node_type: :all])
    install_epmd_module(entry)
    connections = %__MODULE__{entry: entry, connector: Connector.new(entry.cluster)}
    Enum.reduce(Node.list(:connected), connections, &handle(&2, {:nodeup, &1, []}))
  end

  @doc "Runs `connect` in a task, unless the node is connected already."
  @spec attempt(t, node, Connector.connect()) :: t
  def attempt(%__MODULE__{entry: entry} = connections, node, connect) do
    install_epmd_module(entry)

    if trusts_erlang?(entry) and node in Node.list(:connected) do
      report(connections, node, :watched)
    else
      %{connections | connector: Connector.start(connections.connector, node, connect)}
    end
  end

  @spec handle(t, message :: term) :: t
  def handle(connections, {:nodeup, node, _info}) when is_atom(node) do
    if trusts_erlang?(connections.entry), do: connected(connections, node), else: connections
  end

  def handle(connections, {:nodedown, node, info}) when is_atom(node) and is_list(info) do
    ending = if info[:nodedown_reason] == :net_tick_timeout, do: :timed_out, else: :down
    {reason, cuts} = Map.pop(connections.cuts, node, ending)
    report(%{connections | cuts: cuts}, node, reason)
  end

  def handle(connections, {:cutting, node, reason}) when reason in [:down_after, :new_address] do
    %{connections | cuts: Map.put(connections.cuts, node, reason)}
  end

  def handle(connections, {:cut_over, node}) do
    %{connections | cuts: Map.delete(connections.cuts, node)}
  end

  def handle(connections, message) do
    case Connector.handle(connections.connector, message) do
      {:connected, node} -> connected(connections, node)
      {:unreachable, node} -> report(connections, node, :unreachable)
      :ignore -> connections
    end
  end

  # A :nodedown will only come if the connection is Erlang's.
  defp connected(connections, node) do
    report(connections, node, if(node in Node.list(:connected), do: :watched, else: :connected))
  end

  defp report(%__MODULE__{entry: entry} = connections, node, outcome) do
    # `global` dials too after a change.
    install_epmd_module(entry)
    :ok = Native.report(entry.native, node, outcome)
    %{connections | connector: Connector.forget(connections.connector, node)}
  end

  defp trusts_erlang?(entry), do: entry.cluster.list_nodes == @list_nodes

  # Once isn't enough: a hot upgrade of any application resets the environment of kernel.
  defp install_epmd_module(%Entry{options: %{resolve: true}}), do: Epmd.install()
  defp install_epmd_module(%Entry{}), do: :ok
end
