defmodule NativeGossip.Topology.Sweeper do
  @moduledoc false
  # Drops the unsent data of connections that have ended, whichever side ended them.
  #
  # A closed socket keeps trying to send to a host that is gone, for a quarter of an hour. Until then the VM can't stop.

  use GenServer

  alias NativeGossip.Otp
  alias NativeGossip.Topology.Distribution

  # In ms. How long a socket may keep sending after its connection has ended. That is enough for a peer that is still up.
  @grace 1_000

  # `open` maps the sender of each connection (`Distribution.senders/0`) to its socket. `ended` lists the sockets that will
  # be aborted when their grace period is over.
  defstruct open: %{}, ended: []

  @spec start_link(term) :: GenServer.on_start()
  def start_link(_entry), do: GenServer.start_link(__MODULE__, [])

  @impl true
  def init([]) do
    # So that terminate/2 is called.
    Process.flag(:trap_exit, true)
    :ok = :net_kernel.monitor_nodes(true, node_type: :all)
    {:ok, %__MODULE__{}, {:continue, :follow}}
  end

  @impl true
  def handle_continue(:follow, state), do: {:noreply, follow(state)}

  @impl true
  def handle_info({change, _node, _info}, state) when change in [:nodeup, :nodedown] do
    {:noreply, follow(state)}
  end

  def handle_info({:sweep, socket}, state) do
    Otp.abort(socket)
    {:noreply, %{state | ended: List.delete(state.ended, socket)}}
  end

  def handle_info(_stray, state), do: {:noreply, state}

  @impl true
  def terminate(_reason, state), do: Enum.each(follow(state).ended, &Otp.abort/1)

  # A node may have a new connection by the time that we read its :nodedown, so this compares senders and not names.
  defp follow(state) do
    senders = Distribution.senders()
    {open, ended} = Map.split(state.open, Map.values(senders))
    ended = Map.values(ended)
    Enum.each(ended, &Process.send_after(self(), {:sweep, &1}, @grace))

    new = Map.reject(senders, fn {_node, sender} -> is_map_key(open, sender) end)
    %{state | open: Map.merge(open, sockets_of(new)), ended: ended ++ state.ended}
  end

  defp sockets_of(senders) when senders == %{}, do: %{}

  defp sockets_of(senders) do
    sockets = Distribution.sockets(Map.keys(senders))
    senders_now = Distribution.senders()

    # If a node has connected again meanwhile, the socket may be that of its new connection, so it is skipped.
    for {node, port} <- sockets,
        senders[node] == senders_now[node],
        socket = Otp.socket(port),
        socket != nil,
        into: %{} do
      {senders[node], socket}
    end
  end
end
