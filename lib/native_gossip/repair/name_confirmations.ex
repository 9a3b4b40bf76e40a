defmodule NativeGossip.Repair.NameConfirmations do
  @moduledoc false
  # `Await` may only pass once this node has the `global` names of each peer, and the peer has
  # confirmed that their exchange of names is over. The names are then *settled*. This process
  # asks the peer, and caches the confirmation until the connection ends.
  #
  # All callers share one open question for each peer, which keeps running after they have given
  # up. So even callers with a short timeout eventually get the answer of a slow peer.

  use GenServer

  alias NativeGossip.Otp.Global
  alias NativeGossip.Repair.NameExchange
  alias NativeGossip.Util.{Clock, Spawn}

  # In ms. A connection counts as *old* after `@old_ms`. If the peer of a young connection is
  # silent, it may not have answered `global`'s first message yet, and this node can still lose
  # its names. If the peer of an old one is silent, we assume that it froze after the exchange.
  # Only the age of the connection tells these cases apart.
  @old_ms 5_000
  @ping_ms 100

  # * `since`: when each connection began. `frozen/0` only considers the peers in this map. A peer
  #   is removed when it answers, or when it is asked while its connection is still young.
  # * `waiting`: the callers that wait for each open question.
  # * `settled`: for each peer that has confirmed, this node's side of the exchange at that time.
  #   The confirmation only counts while that side stays the same.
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
  Returns the connections whose peers seem to be frozen: the connection is old, the peer hasn't
  confirmed its names, and it doesn't answer a ping now.

  Each peer that is pinged is also asked to confirm its names. Once it has answered that question,
  later calls no longer ping it. The result is an error if the VM has no room for the pings.
  """
  @spec frozen() :: sides | {:error, term}
  def frozen do
    old = current(GenServer.call(__MODULE__, :old, :infinity))
    due = for {_peer, %{state: :done, locker: locker}} = question <- old, locker, do: question
    paths = for {peer, _side} <- due, do: {node(), peer}

    with {:ok, silent} <- Global.silent(paths, @ping_ms) do
      Enum.each(due, &request/1)
      Map.take(old, for({_from, peer} <- silent, do: peer))
    end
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
      ask(question) -> {:noreply, note_asked(state, question, from)}
      # The VM has no room for the question. The caller will ask again.
      true -> {:reply, false, state}
    end
  end

  defp ask({peer, side} = question) do
    server = self()
    ask = fn -> send(server, {:answer, question, NameExchange.settled?(peer, side)}) end
    Spawn.if_room(ask, [:link])
  end

  defp note_asked(state, {peer, _side} = question, from) do
    since = if old?(state, peer), do: state.since, else: Map.delete(state.since, peer)
    %{state | since: since, waiting: Map.put(state.waiting, question, [from])}
  end

  defp old?(state, peer), do: Clock.now() - Map.get(state.since, peer, Clock.now()) >= @old_ms

  @impl true
  def handle_info({:answer, {peer, side} = question, settled?}, state) do
    {callers, state} = pop_in(state.waiting[question])
    Enum.each(callers, &GenServer.reply(&1, settled?))
    state = %{state | since: Map.delete(state.since, peer)}

    # If the peer has died, the result may arrive after its :nodedown. It must not be cached then,
    # because nothing would ever remove it.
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
