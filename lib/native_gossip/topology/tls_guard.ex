defmodule NativeGossip.Topology.TlsGuard do
  @moduledoc false
  # Ends TLS connections that Erlang has given up on, but whose sender is stuck on a dead socket (`Otp.ignores_exit?/1`).
  # That happens when we cut one, when `global` or the application does, and when the peer dials again.

  use GenServer

  alias NativeGossip.Otp
  alias NativeGossip.Topology.{Distribution, Entry}

  @tick_ms 250

  # After `Cut` has disconnected a node, net_kernel blocks until the sender exits. So for a while, the guard looks more
  # often.
  @hurried_tick_ms 5
  @hurry_ms 500

  @doc "Whether this VM's distribution has senders that can get stuck."
  @spec needed?() :: boolean
  def needed?, do: Distribution.proto_dist() =~ "tls"

  @spec start_link(Entry.t()) :: GenServer.on_start()
  def start_link(entry), do: GenServer.start_link(__MODULE__, entry)

  @doc "Makes the guard look more often, because a connection is about to be cut. Does nothing without TLS."
  @spec hurry(Entry.t()) :: :ok
  def hurry(entry), do: GenServer.cast(Entry.process(entry, :tls_guard), :hurry)

  # The state is the time until which it hurries.
  @impl true
  def init(entry) do
    Process.flag(:priority, :high)
    Entry.put_process(entry, :tls_guard, self())
    {:ok, now(), @tick_ms}
  end

  @impl true
  def handle_cast(:hurry, _until), do: {:noreply, now() + @hurry_ms, @hurried_tick_ms}

  @impl true
  def handle_info(_timeout, until) do
    for {_node, sender} <- Distribution.senders(), is_pid(sender), Otp.ignores_exit?(sender) do
      Process.exit(sender, :kill)
    end

    {:noreply, until, if(now() < until, do: @hurried_tick_ms, else: @tick_ms)}
  end

  defp now, do: System.monotonic_time(:millisecond)
end
