defmodule NativeGossip.Telemetry do
  alias NativeGossip.Events
  alias NativeGossip.Diagnosis.Snapshot
  alias NativeGossip.Output.Log
  alias NativeGossip.Topology.{Directory, Event}
  alias NativeGossip.Topology.Events.{EventDocs, EventTable}
  alias NativeGossip.Util.Crash

  @moduledoc """
  The `:telemetry` events and metrics of `NativeGossip.Strategy`.

  A *peer* is a node whose heartbeats a topology has accepted. Connections to other nodes, such as
  a remote console, cause no events.

  ## Examples

  This handler counts connections that end without a goodbye, as when a VM is killed or the
  network fails. It skips deploys, but also an application whose supervisor gives up, because that
  says goodbye too. [An alert](monitoring.md#alerts) finds a node that keeps crashing.

      defmodule MyApp.Losses do
        @event [:native_gossip, :peer, :disconnected]

        def attach do
          losses = :counters.new(1, [])
          :ok = :telemetry.attach(__MODULE__, @event, &__MODULE__.handle/4, losses)
          losses
        end

        def handle(_event, _measurements, %{reason: :left}, _losses), do: :ok
        def handle(_event, _measurements, _metadata, losses), do: :counters.add(losses, 1, 1)
      end

  This one replaces our log with its own lines. Attach it before the topology starts:

      defmodule MyApp.ClusterLog do
        require Logger
        alias NativeGossip.Events

        def attach do
          names = Map.new(Events.names(), &{Events.telemetry(&1), &1})
          :ok = NativeGossip.Telemetry.detach_log()
          :telemetry.attach_many(__MODULE__, Map.keys(names), &__MODULE__.handle/4, names)
        end

        def handle(event, measurements, metadata, names) do
          name = Map.fetch!(names, event)
          fields = Map.merge(measurements, metadata)

          case Events.level(name, fields) do
            :debug -> :ok
            level -> Logger.log(level, "cluster: " <> Events.sentence(name, fields))
          end
        end
      end

  ## Where handlers run

  Handlers never delay heartbeats, dials or repairs, because each topology has a process that only
  emits events. While a handler blocks it, up to 10,000 events wait, and further ones are dropped.
  Events reach it in batches, up to a second after they happened. Those that still wait when the
  topology stops are lost. Only a topology that starts with a warning waits for its handlers, for
  a second at most. libcluster's own events are different: a slow handler can delay a dial.

  Three events are exceptions. The handlers for `NativeGossip.drain/1` and `poll/0` run in the
  process that calls these, and those for `NativeGossip.Await` in the supervisor that starts it.

  ## Events

  Every event has the measurement `count` (always 1), and the metadata `topology` (its name). An
  *exact* event is emitted each time, so you can count it. One that is *thinned out* tells you
  about a problem, but not how often it occurred.

  A later version may add events, fields and reasons, so let your handlers ignore unknown ones.

  To match the events of one incident, use `node_atom`. The field `node` is a string in some
  events and an atom in others. Since 3.4.1, libcluster also emits
  `[:libcluster, :connect_node, :ok | :error]` for each attempt to connect.

  #{EventDocs.markdown()}
  """

  # A tag must have few values. So node names aren't tags: anyone can forge new ones.
  @tags [:cause, :fault, :warning, :outcome]

  @durations [:off_ms, :by_ms, :waited_ms]

  # The id of the log's handler, and the short names of the events that it gets.
  @log "native_gossip.log"
  @logged Map.new(Events.names() -- [:cluster_polled], &{Events.telemetry(&1), &1})

  @doc """
  Returns the names of all events.

  ## Examples

      iex> [:native_gossip, :peer, :connected] in NativeGossip.Telemetry.events()
      true

  """
  @spec events() :: [[atom, ...]]
  def events, do: Enum.map(Events.names(), &Events.telemetry/1)

  @doc """
  Emits `[:native_gossip, :cluster, :polled]` for each topology. Call it from `:telemetry_poller`.
  The event has these measurements:

    * `connected_nodes`: the length of `Node.list/0`. Compare this with the size of your cluster
    * `connected_peers`: peers that are connected. With one common seed, most nodes never hear
      each other, and so aren't peers
    * `unconnected_peers`: peers that are heard, but neither connected nor shutting down
    * `findings`: the warnings among the findings of `NativeGossip.status/1`

  A topology that doesn't answer counts as one finding, with `Node.list/0` as its connected peers.

  ## Examples

      {:telemetry_poller, measurements: [{NativeGossip.Telemetry, :poll, []}], period: 10_000}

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
      connected_nodes: length(Node.list()),
      connected_peers: status.peers.connected + status.peers.leaving,
      unconnected_peers: snapshot.unconnected,
      findings: Enum.count(status.findings, &(&1.level == :warning))
    }
  end

  defp gauges_without_answer do
    nodes = length(Node.list())
    %{connected_nodes: nodes, connected_peers: nodes, unconnected_peers: 0, findings: 1}
  end

  @doc """
  Returns `Telemetry.Metrics` definitions for all events. For a dashboard, take
  [the six recommended ones](monitoring.md#metrics) instead.

  Each event except heartbeats has a counter, such as `native_gossip.peer.connected.count`.
  Refused packets are summed, and other measurements report their last value. The tags are
  `topology`, `cause`, `fault`, `warning` and `outcome`, plus `reason` for lost connections and
  `node` for clocks.

  Raises if your application doesn't depend on `:telemetry_metrics`.

  ## Examples

      {Telemetry.Metrics.ConsoleReporter, metrics: NativeGossip.Telemetry.metrics()}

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

    for measurement <- [:count | fields], measurement in EventTable.measurements() do
      path = Enum.join(Events.telemetry(name) ++ [measurement], ".")

      options =
        [tags: tags(name, measurement, fields), description: Events.meaning(name)] ++
          unit(measurement)

      # With `apply`, this compiles without the optional dependency.
      apply(Telemetry.Metrics, metric_type(measurement), [path, options])
    end
  end

  defp metric_type(:count), do: :counter
  defp metric_type(:packets), do: :sum
  defp metric_type(_gauge), do: :last_value

  defp tags(name, measurement, fields) do
    allowed =
      cond do
        measurement in @durations -> [:node | @tags]
        # The `reason` of other events may be any term.
        name == :peer_disconnected -> [:reason | @tags]
        true -> @tags
      end

    [:topology | Enum.filter(fields, &(&1 in allowed))]
  end

  defp unit(measurement) when measurement in @durations, do: [unit: :millisecond]
  defp unit(_measurement), do: []

  @doc """
  Attaches the handler that logs events. The application does this when it starts.

  Lines carry the Logger metadata `topology`, `finding` (the code), `node` (the node that the line
  is about, as a string) and `peer` (the same, unless that is this node). If your application sets
  one of these keys itself, its value stays.

  ## Examples

      iex> NativeGossip.Telemetry.attach_log()
      :ok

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
  Stops logging events, for example to log them with your own handler and `NativeGossip.Events`.
  `NativeGossip.Await` still logs why it holds up or fails a start.

  ## Examples

      NativeGossip.Telemetry.detach_log()
      #=> :ok

  """
  @spec detach_log() :: :ok
  def detach_log do
    _ok_or_not_found = :telemetry.detach(@log)
    :ok
  end

  @doc false
  @spec log([atom], map, map, nil) :: :ok
  def log(_event, _measurements, %{logged: false}, nil), do: :ok

  def log(event, measurements, metadata, nil) do
    name = Map.fetch!(@logged, event)
    fields = Map.merge(metadata, measurements)
    {sentence, code} = Events.line(name, fields)
    Log.write(Events.level(name, fields), sentence, fields, code)
  catch
    # Telemetry detaches a handler that raises, which would end the log for good.
    kind, reason ->
      :logger.warning(
        "#{inspect(event)} #{inspect(Map.merge(metadata, measurements))} has no log line, " <>
          "because of #{Crash.format(kind, reason, __STACKTRACE__)}"
      )
  end
end
