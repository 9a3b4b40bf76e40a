defmodule NativeGossip.Output.Log do
  @moduledoc false
  # The telemetry handler that writes the log. Problems are findings; the other events have their sentences here.

  import NativeGossip.Output.Words

  require Logger

  alias NativeGossip.{Events, Finding, Native}
  alias NativeGossip.Diagnosis.Rules

  @id "native_gossip.log"
  @names Map.new(Events.names() -- [:cluster_polled], &{Events.telemetry(&1), &1})

  # After this long without a line, the pauses between lines start over.
  @day_ms 86_400_000

  @disconnected [
    left: "it left",
    connection_closed: "the connection closed",
    net_tick_timeout: "ticks timed out",
    silent: "its heartbeats stopped",
    down_after: "no sign of life for the time of the option down_after",
    new_address: "this host has a new address"
  ]

  @typedoc "What the log last said about something, how many lines it took so far, and when."
  @type history :: %{state: term, lines: pos_integer, at: integer} | nil

  @spec attach() :: :ok
  def attach do
    _ = :telemetry.attach_many(@id, Map.keys(@names), &__MODULE__.handle/4, nil)
    :ok
  catch
    # Telemetry isn't started, and warns about that itself.
    :exit, _reason -> :ok
  end

  @spec detach() :: :ok
  def detach do
    _ = :telemetry.detach(@id)
    :ok
  end

  @doc """
  Drops the line that `Cluster.Strategy.connect_nodes/4` logs for every attempt of the calling process: the core logs
  changes instead. Whatever else runs in that process can still log.
  """
  @spec drop_libcluster_lines() :: :ok
  def drop_libcluster_lines do
    Process.put(__MODULE__, :dropping)
    :ok
  end

  @spec add_filter() :: :ok | {:error, term}
  def add_filter, do: :logger.add_primary_filter(__MODULE__, {&__MODULE__.filter/2, nil})

  @spec remove_filter() :: :ok | {:error, term}
  def remove_filter, do: :logger.remove_primary_filter(__MODULE__)

  @spec filter(:logger.log_event(), nil) :: :stop | :ignore
  def filter(%{meta: %{mfa: {Cluster.Logger, _, _}}, msg: {:string, line}}, nil) do
    attempts = ["] connected to ", "] unable to connect to ", "] disconnected from "]
    attempt? = String.contains?(IO.chardata_to_string(line), attempts)

    if Process.get(__MODULE__) && attempt?, do: :stop, else: :ignore
  end

  def filter(_event, nil), do: :ignore

  @doc "Decides whether to log a state: only if it changed, and less and less often if it keeps changing."
  @spec throttle(history, state :: term, now_ms :: integer) :: {log? :: boolean, history}
  def throttle(history, state, now \\ System.monotonic_time(:millisecond))
  def throttle(%{state: state} = history, state, _now), do: {false, history}

  def throttle(%{lines: lines, at: at} = history, state, now) when now - at < @day_ms do
    if now - at >= Native.log_pause(lines - 1),
      do: {true, %{state: state, lines: lines + 1, at: now}},
      else: {false, history}
  end

  def throttle(_history, state, now), do: {true, %{state: state, lines: 1, at: now}}

  @spec handle([atom], map, map, nil) :: :ok
  def handle(event, measurements, metadata, nil) do
    name = Map.fetch!(@names, event)
    fields = Map.merge(metadata, measurements)
    finding = Rules.of_event({name, fields})

    Logger.log(
      Events.level(name, fields),
      "[libcluster:#{fields.topology}] #{finding || news(name, fields)}",
      topology: fields.topology,
      node: fields[:node] && to_string(fields.node),
      finding: finding && finding.code
    )
  rescue
    # Telemetry would detach the handler for good.
    _error -> Logger.warning("#{inspect(event)} #{inspect(Map.merge(metadata, measurements))}")
  end

  @spec sentence(Events.name(), fields :: map) :: String.t()
  def sentence(name, fields),
    do: to_string(Rules.of_event({name, fields}) || news(name, fields))

  # The first three are the stock strategy's lines.
  defp news(:heartbeat_sent, _fields), do: "heartbeat"
  defp news(:peer_connected, %{node: node}), do: "connected to #{node_name(node)}"

  defp news(:heartbeat_received, %{node: node, interface: interface}),
    do: "received heartbeat from #{printable(node)}#{on(interface)}"

  defp news(:peer_disconnected, %{node: node, reason: reason}),
    do: "disconnected from #{node_name(node)}: #{@disconnected[reason]}"

  defp news(:packets_refused, %{cause: :doctor, source: source}),
    do: "ignored a doctor's test packet from #{address(source)}"

  defp news(:group_joined, %{group: group, interface: interface, heartbeat_form: form}),
    do: "joined #{address(group)} on #{interface(interface)}, heartbeats #{form(form)}"

  defp news(:broadcast_chosen, %{target: target, heartbeat_form: form}),
    do: "sending to #{address(target)} by broadcast, heartbeats #{form(form)}"

  defp news(:group_left, %{group: group, interface: interface}),
    do: "left #{address(group)} on #{interface(interface)}"

  defp news(:peers_silent, %{group: group, interface: interface}),
    do: "rejoining #{address(group)} on #{interface(interface)}: connected nodes fell silent"

  defp news(:clock_moved, %{node: node}), do: "the clock of #{node_name(node)} is right again"

  defp news(:clock_stepped, %{by_ms: ms}),
    do: "this host's clock jumped #{span(ms)} #{if ms < 0, do: "back", else: "ahead"}"

  defp news(:fault_cleared, fault) do
    %Finding{code: code, seen: seen} = Rules.of_event({:fault_raised, fault})
    [problem | _cause] = String.split(seen, ": ")
    "cleared: [#{code}] #{problem}"
  end

  defp news(:node_named, %{node: node}), do: "alive as #{node}: sending heartbeats"
  defp news(:node_drained, _fields), do: "draining: this node stops discovering other nodes"

  defp news(:cluster_awaited, %{awaited: awaited} = fields) do
    nodes = if is_list(awaited), do: list(awaited, &inspect/1), else: count(awaited, "other node")
    connected = list(fields.connected, &inspect/1)
    "waited #{span(fields.waited_ms)} for #{nodes}: connected to #{connected}#{advice(fields)}"
  end

  defp news(:cluster_polled, fields),
    do: "#{count(fields.connected_peers, "peer")} connected, #{count(fields.findings, "finding")}"

  defp news(:schedulers_crowded, %{loops: loops, schedulers: schedulers}) do
    "#{loops} topologies take turns on half of the #{schedulers} dirty IO schedulers, so nodes meet " <>
      "a little later. Start the VM with +SDio #{2 * loops} to avoid that"
  end

  defp news(:seed_resolved, %{name: name, addresses: addresses}),
    do: "resolved the seed #{name} to #{list(addresses, &address/1)}"

  defp advice(%{outcome: :ok}), do: ""
  defp advice(%{alive: false}), do: ". This node has no name, so it starts alone"
  defp advice(%{on_timeout: :fail}), do: ". The start fails"
  defp advice(%{heard: _}), do: ". Starting anyway; see NativeGossip.status/1 for the cause"
  defp advice(_fields), do: ". The topology isn't running: start Cluster.Supervisor first"
end
