defmodule NativeGossip.Repair.NameConfirmations do
  @moduledoc false
  # Asks for `Await` whether the names of a connection are settled, and remembers a yes. All
  # callers share one question for each peer, and it outlives them, so even checks with a short
  # timeout get the answer of a slow peer in the end.

  use GenServer

  alias NativeGossip.Otp.Global
  alias NativeGossip.Repair.NameExchange
  alias NativeGossip.Util.Clock

  # In ms. A silent peer may still owe the answer to `global`'s greeting, or may have frozen long
  # after it. Only the age of the connection tells these apart.
  @old_ms 5_000
  @ping_ms 100

  # `since` has the time at which a connection began, for as long as its peer may be taken for
  # frozen. That ends with an answer, or with a question while the connection is young. `waiting`
  # has the callers of each open question, and `settled` has this node's side at the time of a
  # yes.
  defstruct since: %{}, waiting: %{}, settled: %{}

  @type sides :: %{node => NameExchange.side()}

  @spec start_link(term) :: GenServer.on_start()
  def start_link(_), do: GenServer.start_link(__MODULE__, [], name: __MODULE__)

  @doc """
  Whether the names of all these connections are settled. This waits for the peers that haven't
  confirmed that yet.
  """
  @spec all?(sides) :: boolean
  def all?(sides) do
    requests = for question <- sides, do: {question, request(question)}

    # A connection may have been replaced while another peer took its time.
    Enum.all?(requests, &answer/1) and current(Map.keys(sides)) == sides
  end

  defp answer({{peer, side}, request}) do
    case :gen_server.receive_response(request, :infinity) do
      {:reply, settled?} -> settled?
      {:error, _application_stopped} -> NameExchange.settled?(peer, side)
    end
  end

  @doc """
  The old connections whose peers haven't confirmed their names, and don't answer a ping now. Each
  of those that are pinged is also asked, and its answer ends the pings.
  """
  @spec frozen() :: sides
  def frozen do
    old = current(GenServer.call(__MODULE__, :old, :infinity))
    due = for {_peer, %{state: :done, locker: locker}} = question <- old, locker, do: question
    options = [max_concurrency: length(due) + 1, timeout: @ping_ms, on_timeout: :kill_task]
    pings = Task.async_stream(due, fn {peer, _side} -> Global.ping(node(), peer) end, options)
    silent = for {question, {:exit, :timeout}} <- Enum.zip(due, pings), do: question
    Enum.each(due, &request/1)
    Map.new(silent)
  end

  defp request(question), do: :gen_server.send_request(__MODULE__, {:ask, question})

  defp current([]), do: %{}
  defp current(peers), do: Map.take(NameExchange.sides(), peers)

  @impl true
  def init([]) do
    :ok = :net_kernel.monitor_nodes(true)
    {:ok, %__MODULE__{since: Map.new(Node.list(), &{&1, Clock.now()})}}
  end

  @impl true
  def handle_call(:old, _from, state) do
    {:reply, Enum.filter(Map.keys(state.since), &old?(state, &1)), state}
  end

  def handle_call({:ask, {peer, side} = question}, from, state) do
    cond do
      state.settled[peer] == side -> {:reply, true, state}
      state.waiting[question] -> {:noreply, update_in(state.waiting[question], &[from | &1])}
      true -> {:noreply, ask(state, question, from)}
    end
  end

  defp ask(state, {peer, side} = question, from) do
    server = self()
    spawn_link(fn -> send(server, {:answer, question, NameExchange.settled?(peer, side)}) end)
    since = if old?(state, peer), do: state.since, else: Map.delete(state.since, peer)
    %{state | since: since, waiting: Map.put(state.waiting, question, [from])}
  end

  defp old?(state, peer), do: Clock.now() - Map.get(state.since, peer, Clock.now()) >= @old_ms

  @impl true
  def handle_info({:answer, {peer, side} = question, settled?}, state) do
    {callers, state} = pop_in(state.waiting[question])
    Enum.each(callers, &GenServer.reply(&1, settled?))
    state = %{state | since: Map.delete(state.since, peer)}

    # The answer for a peer that has died may come after its :nodedown, so nothing would remove
    # it.
    remember? = settled? and peer in Node.list()
    {:noreply, if(remember?, do: put_in(state.settled[peer], side), else: state)}
  end

  def handle_info({:nodeup, peer}, state), do: {:noreply, put_in(state.since[peer], Clock.now())}

  def handle_info({:nodedown, peer}, state) do
    {:noreply,
     %{state | since: Map.delete(state.since, peer), settled: Map.delete(state.settled, peer)}}
  end

  def handle_info(_stray, state), do: {:noreply, state}
end
