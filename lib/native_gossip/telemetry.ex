defmodule NativeGossip.Telemetry do
  alias NativeGossip.Events
  alias NativeGossip.Diagnosis.{Rules, Snapshot}
  alias NativeGossip.Output.Log
  alias NativeGossip.Topology.{Directory, Event}

  rows =
    for name <- Events.names() do
      {always, optional} = Events.fields(name)
      fields = Enum.split_with(always ++ optional, &Event.measurement?/1)
      format = &if(&1 in optional, do: "`#{&1}`?", else: "`#{&1}`")
      cells = for list <- Tuple.to_list(fields), do: [Enum.map_join(list, ", ", format), " | "]
      "| `#{inspect(Events.telemetry(name))}` | #{cells}#{Events.meaning(name)} |\n"
    end

  @moduledoc """
  The `:telemetry` events and metrics of `NativeGossip.Strategy`.

      :telemetry.attach("my_app.unreachable", [:native_gossip, :peer, :unreachable], &MyApp.page/4, nil)

  Handlers never delay heartbeats. While one blocks, up to 10,000 events wait for it, and further ones are dropped.

  ## Events

  Every event has the measurement `count` (1) and the metadata `topology`. Fields marked `?` are optional. An event that
  keeps recurring is emitted less and less often, so use `poll/0` or `NativeGossip.counters/1` for exact numbers.
  libcluster also emits `[:libcluster, :connect_node, :ok | :error]` for each attempt.

  | event | measurements | metadata | when |
  |---|---|---|---|
  #{rows}
  ## Fields

  | field | meaning |
  |---|---|
  | `node` | a node name. It is a string if it comes from a heartbeat |
  | `cause`, `fault`, `warning` | the code of a `NativeGossip.Finding` |
  | `packets`, `alone` | packets refused for this cause since the last event, and whether this node has no peer |
  | `source`, `target` | `{address, port}`. Addresses are `:inet` tuples |
  | `interface` | for packets, its name or nil. Otherwise a map with `name`, `index` and `address` |
  | `address` of a connection | its other end, if the peer's heartbeats come from elsewhere |
  | `heartbeat_form` | `:sealed`, `:signed` or `:plain` |
  | `taken`, `lost` | heartbeats received and missed so far; nil if the node doesn't sign |
  | `probe` | a `NativeGossip.Probe.Result` |
  | `off_ms`, `by_ms` | how far a clock is ahead of ours, and how far it was set ahead |
  | `step`, `code`, `text` | the system call that failed, the OS error number and its message |
  | `reason` of a disconnect | `:left`, `:connection_closed`, `:net_tick_timeout`, `:down_after` or `:new_address`. With a custom `connect` or `list_nodes`, also `:silent` if its heartbeats stopped |
  | `wanted`, `reason` | an entry of `multicast_if` (`{:name, name}` or `{:address, address}`), and why it is unusable |
  | `failing`, `missing`, `of`, `some` | how many seeds or interfaces fail, out of how many, and the first three |
  | `awaited`, `outcome`, `alive` | the `:nodes` option, `:ok` or `:error`, and whether this node has a name |
  | `connected`, `absent`, `heard`, `waited_ms` | see `NativeGossip.await/2` |
  | `option`, `suggestion` | a key of the config, and the option that it resembles |
  | `expected` | whether it is probably harmless, and so only an info: a missing name or secret, a seed that isn't listed yet, or multicast that fails on a node with seeds |
  | `heartbeats_arrive` | if ticks timed out, whether the peer was still heard |
  | `loops`, `schedulers` | the number of topologies and of dirty IO schedulers |
  """

  # Metadata with few values. Node names aren't among them: anyone can forge those.
  @tags [:cause, :fault, :warning, :outcome]

  @log "native_gossip.log"
  @logged Map.new(Events.names() -- [:cluster_polled], &{Events.telemetry(&1), &1})

  @doc "Returns the names of all events."
  @spec events() :: [[atom, ...]]
  def events, do: Enum.map(Events.names(), &Events.telemetry/1)

  @doc """
  Emits `[:native_gossip, :cluster, :polled]` for each topology. Call it from `:telemetry_poller`:

      {:telemetry_poller, measurements: [{NativeGossip.Telemetry, :poll, []}], period: 10_000}

    * `connected_peers`: peers that are connected. A node that this one has never heard isn't a peer
    * `unconnected_peers`: peers that are heard, but neither connected nor shutting down
    * `findings`: the warnings among the findings of `NativeGossip.status/1`

  A topology that doesn't answer counts as one finding, with `Node.list/0` as its connected peers.
  """
  @spec poll() :: :ok
  def poll do
    Enum.each(Directory.all(), fn entry ->
      with %{} = gauges <- measure(Snapshot.take(entry)),
           do: Event.emit(entry.topology, {:cluster_polled, gauges})
    end)
  end

  defp measure({:ok, %{status: status} = snapshot}) do
    %{
      connected_peers: status.peers.connected + status.peers.leaving,
      unconnected_peers: snapshot.unconnected,
      findings: Enum.count(status.findings, &(&1.level == :warning))
    }
  end

  defp measure({:error, %ArgumentError{}}), do: :stopped

  defp measure({:error, _timeout}),
    do: %{connected_peers: length(Node.list()), unconnected_peers: 0, findings: 1}

  @doc """
  Returns `Telemetry.Metrics` definitions for all events. For a dashboard, take
  [the six recommended ones](operations.md#watch-it-in-production) instead.

  Each event except heartbeats has a counter, such as `native_gossip.peer.connected.count`. Refused packets are summed,
  and other measurements report their last value. The tags are `topology`, `cause`, `fault`, `warning` and `outcome`,
  plus `node` for clocks.

  Raises if your application doesn't depend on `:telemetry_metrics`.
  """
  @spec metrics() :: [struct]
  def metrics do
    if not Code.ensure_loaded?(Telemetry.Metrics),
      do: raise(~S(metrics/0 needs {:telemetry_metrics, "~> 1.0"} in the deps of your mix.exs))

    for name <- Events.names() -- [:heartbeat_sent, :heartbeat_received],
        {fields, _optional} = Events.fields(name),
        measurement <- Enum.filter([:count | fields], &Event.measurement?/1) do
      {kind, tags, options} = metric(measurement)
      tags = [:topology | Enum.filter(fields, &(&1 in tags))]
      path = Enum.join(Events.telemetry(name) ++ [measurement], ".")
      options = [tags: tags, description: Events.meaning(name)] ++ options
      apply(Telemetry.Metrics, kind, [path, options])
    end
  end

  defp metric(:count), do: {:counter, @tags, []}
  defp metric(:packets), do: {:sum, @tags, []}

  defp metric(time) when time in [:off_ms, :by_ms, :waited_ms],
    do: {:last_value, [:node | @tags], unit: :millisecond}

  defp metric(_gauge), do: {:last_value, @tags, []}

  @doc """
  Attaches the handler that logs events. The application does this when it starts.

  Lines carry the Logger metadata `topology`, `node` (the node the line is about, as a string) and `finding` (the code).
  """
  @spec attach_log() :: :ok
  def attach_log do
    _ = :telemetry.attach_many(@log, Map.keys(@logged), &__MODULE__.log/4, nil)
    :ok
  catch
    # Telemetry isn't started, and warns about that itself.
    :exit, _reason -> :ok
  end

  @doc "Stops logging events, for example to log them with your own handler and `NativeGossip.Events`."
  @spec detach_log() :: :ok
  def detach_log, do: with({:error, :not_found} <- :telemetry.detach(@log), do: :ok)

  @doc false
  @spec log([atom], map, map, nil) :: :ok
  def log(event, measurements, metadata, nil) do
    {name, fields} = {@logged[event], Map.merge(metadata, measurements)}
    finding = Rules.of_event({name, fields})

    Log.write(
      Events.level(name, fields),
      Events.sentence(name, fields),
      fields,
      finding && finding.code
    )
  rescue
    # Telemetry would detach the handler for good.
    _error -> :logger.warning("#{inspect(event)} #{inspect(Map.merge(metadata, measurements))}")
  end
end
