defmodule NativeGossip.Topology.Reporter do
  @moduledoc false
  # Emits the loop's events, so that a slow telemetry handler or log can't stop the heartbeats.

  use GenServer

  alias NativeGossip.Native
  alias NativeGossip.Options.Address
  alias NativeGossip.Topology.{Distribution, Entry, Event, Loop, NodeWatch, Route}

  # Events that may wait for a handler. With libcluster's debug flag, each heartbeat is one.
  @backlog 10_000

  @spec start_link(Entry.t()) :: GenServer.on_start()
  def start_link(entry), do: GenServer.start_link(__MODULE__, entry)

  @doc "Queues an event, or drops it if too many are waiting. `:named` stands for the warnings about a new name."
  @spec report(Entry.t(), Event.t() | :named) :: :ok
  def report(entry, event) do
    with pid when is_pid(pid) <- Entry.process(entry, :reporter),
         {_, waiting} when waiting < @backlog <- Process.info(pid, :message_queue_len),
         do: GenServer.cast(pid, event)

    :ok
  end

  @impl true
  def init(entry) do
    Entry.put_process(entry, :reporter, self())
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

  defp expand({:peer_connected, fields}, entry) do
    case unheard_address(entry, fields.node) do
      nil -> [{:peer_connected, fields}]
      address -> [{:peer_connected, Map.put(fields, :address, address)}]
    end
  end

  defp expand({:peer_disconnected, %{reason: :net_tick_timeout} = fields}, entry) do
    [{:peer_disconnected, Map.put(fields, :heartbeats_arrive, heard_lately?(entry, fields.node))}]
  end

  defp expand({:fault_raised, fault}, entry), do: [Event.fault(fault, entry.options.seeds != [])]
  defp expand(event, _entry), do: [event]

  # Within one gap between heartbeats, and the time that this event took.
  defp heard_lately?(entry, name) do
    lately_ms = entry.options.heartbeat_interval + 500

    case Loop.ask(entry, &Native.peers/1) do
      {:ok, peers} -> Enum.any?(peers, &(&1.name == name and &1.heard_ms <= lately_ms))
      {:error, _stopped_or_busy} -> false
    end
  end

  # The peer's name may lead around the network that its heartbeats use. Within this host, that doesn't matter.
  defp unheard_address(entry, name) do
    place = Native.place(entry.native, name)
    address = Distribution.remote_address(String.to_existing_atom(name))

    cond do
      place == nil or address == nil -> nil
      Route.heard_at?(place, address) or Address.local?(address) -> nil
      true -> address
    end
  end
end
