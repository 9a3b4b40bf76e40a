defmodule NativeGossip.Test.AuthenticatedGossip do
  @moduledoc """
  Takes the place of libcluster's `AuthenticatedGossip` in versions that lack it. Its nodes find
  each other, on the default group and port, with packets that begin like the real ones. The rest
  of a packet is just the name.
  """
  use GenServer
  use Cluster.Strategy

  @real Cluster.Strategy.AuthenticatedGossip
  @group {233, 252, 1, 32}
  @port 45_892

  @doc "The real strategy if there is one, or else this one."
  @spec strategy :: Cluster.Strategy.AuthenticatedGossip | __MODULE__
  def strategy, do: if(Code.ensure_loaded?(@real), do: @real, else: __MODULE__)

  @impl Cluster.Strategy
  def start_link([_cluster]), do: GenServer.start_link(__MODULE__, [])

  @impl GenServer
  def init([]) do
    {:ok, _timer} = :timer.send_interval(1_000, :announce)
    send(self(), :announce)
    :gen_udp.open(@port, [:binary, reuseaddr: true, add_membership: {@group, {0, 0, 0, 0}}])
  end

  @impl GenServer
  def handle_info(:announce, socket) do
    _ = :gen_udp.send(socket, @group, @port, ["LCAG", 1, Atom.to_string(node())])
    {:noreply, socket}
  end

  def handle_info({:udp, _socket, _host, _port, <<"LCAG", 1, name::binary>>}, socket) do
    _ = Node.connect(String.to_atom(name))
    {:noreply, socket}
  end

  def handle_info(_other_packet, socket), do: {:noreply, socket}
end
