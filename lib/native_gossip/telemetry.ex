defmodule NativeGossip.Telemetry do
  alias NativeGossip.Events
  alias NativeGossip.Diagnosis.{EventRules, Snapshot}
  alias NativeGossip.Output.Log
  alias NativeGossip.Topology.{Directory, Event, Setup}

  @moduledoc """
  The `:telemetry` events and metrics of `NativeGossip.Strategy`.

      :telemetry.attach("my_app.unreachable", [:native_gossip, :peer, :unreachable], &MyApp.page/4, nil)

  Handlers never delay heartbeats. While one blocks, up to 10,000 events wait for it, and further ones are dropped.

  ## Events

  Every event has the measurement `count` (1) and the metadata `topology`. Fields marked `?` are optional. An event that
  keeps recurring is emitted less and less often, so use `poll/0` or `NativeGossip.counters/1` for exact numbers.
  libcluster also emits `[:libcluster, :connect_node, :ok | :error]` for each attempt.

  #{Event.markdown()}
  ## Fields

  | field | meaning |
  |---|---|
  | `node` | a node name. It is a string if it comes from a heartbeat |
  | `cause`, `fault`, `warning` | the code of a `NativeGossip.Finding` |
  | `packets`, `alone` | packets refused for this cause since the last event, and whether this node has no peer |
  | `source`, `target` | `{address, port}`. Addresses are `:inet` tuples |
  | `interface` | for packets, its name or nil. Otherwise a map with `name`, `index` and `address` |
  | `address` of a connection | its other end, if the peer's heartbeats come from elsewhere |
  | `lost_address` | this end of a connection, if this host no longer has that address |
  | `udp_port` | the topology's `port` |
  | `heartbeat_form` | `:sealed`, `:signed` or `:plain` |
  | `taken`, `lost` | heartbeats received and missed so far; nil if the node doesn't sign |
  | `probing` | whether a probe will look for the cause, and emit `[:native_gossip, :connect, :failed]` |
  | `silent` | whether the node doesn't answer, and so holds up the exchanges of others |
  | `probe` | a `NativeGossip.Probe.Result` |
  | `off_ms`, `by_ms` | how far a clock is ahead of ours, and how far it was set ahead |
  | `step`, `code`, `text` | the system call that failed, the OS error number and its message |
  | `reason` of a disconnect | `:left`, `:connection_closed`, `:net_tick_timeout`, `:down_after` or `:new_address`. With a custom `connect` or `list_nodes`, also `:silent` if its heartbeats stopped |
  | `wanted`, `reason` | an entry of `multicast_if` (`{:name, name}` or `{:address, address}`), and why it is unusable |
  | `failing`, `missing`, `of`, `some` | how many seeds or interfaces fail, out of how many, and the first few |
  | `awaited`, `outcome`, `alive` | the `:nodes` option, `:ok` or `:error`, and whether this node has a name |
  | `names_missing` | whether the nodes were connected in time, but `global` didn't have their names yet |
  | `connected`, `absent`, `heard`, `waited_ms` | see `NativeGossip.await/2` |
  | `option`, `suggestion`, `holds_options` | a key of the config, the option that it resembles, and whether its value is a keyword list |
  | `flag` | a flag of the VM |
  | `expected` | whether it is probably harmless, and so only an info: a missing name or secret, a seed that isn't listed yet, or multicast that fails on a node with seeds |
  | `broadcasts_refused` | whether broadcasts arrived that this node's options don't accept |
  | `heartbeats_arrive` | if ticks timed out, whether the peer was still heard |
  | `loops`, `schedulers` | the number of topologies and of dirty IO schedulers |
  """

  # A tag must have few values. So node names aren't tags: anyone can forge new ones.
  @tags [:cause, :fault, :warning, :outcome]

  @durations [:off_ms, :by_ms, :waited_ms]

  # The id of the log's handler, and the short names of the events that it gets.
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
  def poll, do: Enum.each(Directory.all(), &poll/1)

  defp poll(entry) do
    case Snapshot.take(entry, :findings) do
      {:ok, snapshot} -> Event.emit(entry.topology, {:cluster_polled, gauges(snapshot)})
      {:error, %ArgumentError{} = _stopped} -> :ok
      {:error, _timeout} -> Event.emit(entry.topology, {:cluster_polled, gauges_without_answer()})
    end
  end

  defp gauges(%{status: status} = snapshot) do
    %{
      connected_peers: status.peers.connected + status.peers.leaving,
      unconnected_peers: snapshot.unconnected,
      findings: Enum.count(status.findings, &(&1.level == :warning))
    }
  end

  defp gauges_without_answer do
    %{connected_peers: length(Node.list()), unconnected_peers: 0, findings: 1}
  end

  @doc """
  Returns `Telemetry.Metrics` definitions for all events. For a dashboard, take
  [the six recommended ones](monitoring.md#metrics) instead.

  Each event except heartbeats has a counter, such as `native_gossip.peer.connected.count`. Refused packets are summed,
  and other measurements report their last value. The tags are `topology`, `cause`, `fault`, `warning` and `outcome`,
  plus `node` for clocks.

  Raises if your application doesn't depend on `:telemetry_metrics`.
  """
  @spec metrics() :: [struct]
  def metrics do
    if not Code.ensure_loaded?(Telemetry.Metrics) do
      raise ~S(metrics/0 needs {:telemetry_metrics, "~> 1.0"} in the deps of your mix.exs)
    end

    Enum.flat_map(Events.names() -- [:heartbeat_sent, :heartbeat_received], &metrics_of/1)
  end

  defp metrics_of(name) do
    {fields, _optional} = Events.fields(name)

    for measurement <- [:count | fields], Event.measurement?(measurement) do
      path = Enum.join(Events.telemetry(name) ++ [measurement], ".")

      options =
        [tags: tags(measurement, fields), description: Events.meaning(name)] ++ unit(measurement)

      # With `apply`, this compiles without the optional dependency.
      apply(Telemetry.Metrics, metric_type(measurement), [path, options])
    end
  end

  defp metric_type(:count), do: :counter
  defp metric_type(:packets), do: :sum
  defp metric_type(_gauge), do: :last_value

  defp tags(measurement, fields) do
    allowed = if measurement in @durations, do: [:node | @tags], else: @tags
    [:topology | Enum.filter(fields, &(&1 in allowed))]
  end

  defp unit(measurement) when measurement in @durations, do: [unit: :millisecond]
  defp unit(_measurement), do: []

  @doc """
  Attaches the handler that logs events. The application does this when it starts.

  Lines carry the Logger metadata `topology`, `finding` (the code), `node` (the node that the line is about, as a string) and
  `peer` (the same, unless that is this node). If your application sets one of these keys itself, its value stays.
  """
  @spec attach_log() :: :ok
  def attach_log do
    _ = :telemetry.attach_many(@log, Map.keys(@logged), &__MODULE__.log/4, nil)
    :ok
  catch
    # Telemetry isn't started, and warns about that itself.
    :exit, _reason -> :ok
  end

  @doc """
  Stops logging events, for example to log them with your own handler and `NativeGossip.Events`. `NativeGossip.Await` still
  logs why it holds up or fails a start.
  """
  @spec detach_log() :: :ok
  def detach_log do
    _ok_or_not_found = :telemetry.detach(@log)
    :ok
  end

  @doc false
  @spec log([atom], map, map, nil) :: :ok
  def log(event, measurements, metadata, nil) do
    name = Map.fetch!(@logged, event)
    fields = Map.merge(metadata, measurements)

    Log.write(
      Events.level(name, fields),
      Events.sentence(name, fields),
      fields,
      finding_code(name, fields)
    )
  rescue
    # Telemetry detaches a handler that raises, which would end the log for good.
    _error -> :logger.warning("#{inspect(event)} #{inspect(Map.merge(metadata, measurements))}")
  end

  defp finding_code(name, fields) do
    with %{code: code} <- EventRules.of_event({name, fields}, %Setup{}), do: code
  end
end
