defmodule NativeGossip.Repair.Settled do
  @moduledoc false
  # Remembers the connections whose names `Await` has found settled, so that it asks each peer once, and later calls don't
  # depend on a peer's answer. This process sends nothing itself, and the caller can do without it.

  use GenServer

  alias NativeGossip.Repair.NameExchange

  # In ms. A peer that doesn't answer may still owe the answer to `global`'s greeting, or may have frozen since. Only the
  # age of the connection tells these apart. A healthy peer on a LAN answers many times within `@answer_ms`.
  @old_ms 5_000
  @answer_ms 100

  # `unseen` has the time at which each connection began, until `Await` first looks. `settled` has `global`'s IDs.
  defstruct unseen: %{}, settled: %{}

  @type sides :: %{node => NameExchange.side()}

  @spec start_link(term) :: GenServer.on_start()
  def start_link(_), do: GenServer.start_link(__MODULE__, [], name: __MODULE__)

  @doc "Whether the names of all these connections are settled. Asks the peers that it hasn't asked yet, and waits for them."
  @spec all?(sides) :: boolean
  def all?(sides) do
    %{settled: settled} = look()
    open = Map.reject(sides, fn {peer, side} -> Map.fetch(settled, peer) == {:ok, side.id} end)

    open == %{} or (all_confirm?(open) and same?(sides))
  end

  defp all_confirm?(sides), do: Enum.all?(ask(sides, :infinity), &match?({_, {:ok, true}}, &1))

  # A connection may have been replaced while another peer took its time.
  defp same?(sides), do: Map.take(NameExchange.sides(), Map.keys(sides)) == sides

  @doc "Asks the peers whose connections have grown old unseen. Those that don't answer at once count as settled."
  @spec excuse_frozen() :: :ok
  def excuse_frozen do
    old = for {peer, since} <- look().unseen, now() - since >= @old_ms, do: peer
    sides = if old == [], do: %{}, else: Map.take(NameExchange.sides(), old)
    done = Map.filter(sides, fn {_peer, side} -> side.state == :done end)
    for {{peer, side}, {:exit, :timeout}} <- ask(done, @answer_ms), do: remember(peer, side)
    :ok
  end

  defp ask(sides, timeout) do
    options = [max_concurrency: max(map_size(sides), 1), timeout: timeout, on_timeout: :kill_task]
    Enum.zip(sides, Task.async_stream(sides, &ask_one/1, options))
  end

  defp ask_one({peer, side}) do
    settled? = NameExchange.settled?(peer, side)
    if settled?, do: remember(peer, side)
    settled?
  end

  defp remember(peer, side), do: GenServer.cast(__MODULE__, {:settled, peer, side.id})

  defp look do
    GenServer.call(__MODULE__, :look, :infinity)
  catch
    # The application isn't running, as during a hot upgrade.
    :exit, _reason -> %__MODULE__{}
  end

  @impl true
  def init([]) do
    :ok = :net_kernel.monitor_nodes(true)
    {:ok, %__MODULE__{unseen: Map.new(Node.list(), &{&1, now()})}}
  end

  @impl true
  def handle_call(:look, _from, state), do: {:reply, state, %{state | unseen: %{}}}

  @impl true
  def handle_cast({:settled, peer, id}, state), do: {:noreply, put_in(state.settled[peer], id)}

  @impl true
  def handle_info({:nodeup, peer}, state), do: {:noreply, put_in(state.unseen[peer], now())}

  def handle_info({:nodedown, peer}, state) do
    {:noreply,
     %{state | unseen: Map.delete(state.unseen, peer), settled: Map.delete(state.settled, peer)}}
  end

  def handle_info(_stray, state), do: {:noreply, state}

  defp now, do: System.monotonic_time(:millisecond)
end
