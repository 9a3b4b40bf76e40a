defmodule NativeGossip.Topology.Reporter do
  @moduledoc false
  # Emits the loop's events, so that a slow telemetry handler or log can't stop the heartbeats.

  use GenServer

  alias NativeGossip.Topology.{Directory, Event, NodeWatch}

  # Events that may wait for a handler. With libcluster's debug flag, each heartbeat is one.
  @backlog 10_000

  @spec start_link(Directory.entry()) :: GenServer.on_start()
  def start_link(entry), do: GenServer.start_link(__MODULE__, entry)

  @doc "Queues an event, or drops it if too many are waiting. `:named` stands for the warnings about a new name."
  @spec report(Directory.entry(), Event.t() | :named) :: :ok
  def report(entry, event) do
    with pid when is_pid(pid) <- Directory.get(entry, :reporter),
         {_, waiting} when waiting < @backlog <- Process.info(pid, :message_queue_len),
         do: GenServer.cast(pid, event)

    :ok
  end

  @impl true
  def init(entry) do
    Directory.put(entry, :reporter, self())
    {:ok, entry}
  end

  @impl true
  def handle_cast(event, entry) do
    Enum.each(expand(event, entry), &Event.emit(entry.topology, &1))
    {:noreply, entry}
  end

  # A handler may have left messages.
  @impl true
  def handle_info(_stray, entry), do: {:noreply, entry}

  defp expand(:named, entry), do: NodeWatch.warnings(entry)
  defp expand({:node_unnamed, _fields}, entry), do: NodeWatch.warnings(entry)

  defp expand({:group_joined = name, fields}, entry),
    do: [{name, Map.put(fields, :heartbeat_form, entry.heartbeat_form)}]

  defp expand(event, _entry), do: [event]
end
