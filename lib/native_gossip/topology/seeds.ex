defmodule NativeGossip.Topology.Seeds do
  @moduledoc false
  # Resolves the host names in the option `seeds`, regularly and outside the loop, which must not
  # wait for the DNS.

  use GenServer

  alias NativeGossip.Native
  alias NativeGossip.Topology.{Entry, Loop, Reporter}
  alias NativeGossip.Topology.Events.Throttle
  alias NativeGossip.Topology.Seeds.{Dns, SeedList}
  alias NativeGossip.Util.{Address, Clock, Deadline}

  # A resolver only asks its second name server after 5 s, so this leaves time for that one to
  # answer.
  @timeout_ms 10_000

  # A name server that works answers within this time, unless the link is slow.
  @answer_ms 400

  @retry_ms 1_000

  # A seed may come back at another address during a long pause. So at this interval, the pause
  # checks whether each name still leads to a peer, which needs no lookup.
  @check_ms 5_000

  # `reported` maps each host name to its `Throttle` history, which limits the events about that
  # name. The history of the `:seeds_cut` event is under the key `:too_many_addresses`.
  # `back_late` has the names that turned out to be back in the DNS during the last round.
  @enforce_keys [:entry, :list]
  defstruct @enforce_keys ++ [reported: %{}, back_late: []]

  @spec start_link(Entry.t()) :: GenServer.on_start()
  def start_link(entry), do: GenServer.start_link(__MODULE__, entry)

  @impl true
  def init(entry) do
    list = %SeedList{seeds: entry.options.seeds}

    # Addresses need no lookups, so without a name there are no rounds.
    _ = if SeedList.names(list) != [], do: send(self(), :round)
    {:ok, publish(%__MODULE__{entry: entry, list: list})}
  end

  @impl true
  def handle_info(:round, state) do
    {state, pause} = try_round(state)
    wait(pause)
    {:noreply, state}
  end

  def handle_info({:check, rest_of_pause}, state) do
    settled? = SeedList.settled?(state.list, connected_addresses(state.entry))
    wait(if settled?, do: rest_of_pause, else: 0)
    {:noreply, state}
  end

  def handle_info(_stray, state), do: {:noreply, state}

  defp wait(pause) when pause <= @check_ms, do: Process.send_after(self(), :round, pause)
  defp wait(pause), do: Process.send_after(self(), {:check, pause - @check_ms}, @check_ms)

  # A round starts many linked processes, and fails if the VM has no room for one. That mustn't
  # end this process, whose restarts would take the topology down.
  defp try_round(state) do
    case room?() and Deadline.within(:infinity, fn -> run_round(state) end) do
      {%__MODULE__{} = state, pause} -> {state, pause}
      {:error, other_crash} when is_binary(other_crash) -> raise other_crash
      _no_room -> {state, @retry_ms}
    end
  end

  # No round begins in a full VM, where its lookups would fail and look like a fault of the DNS.
  defp room?, do: :erlang.system_info(:process_count) < 0.99 * :erlang.system_info(:process_limit)

  # Names that have timed out take turns, but those that are back in the DNS go first. The round
  # only waits briefly to learn which these are, or a dead name server would delay every turn.
  # Slower queries go on beside the lookups, and their answers count for the next round. A name
  # that needs a search domain may still wait for its turn while the upstream server is silent.
  defp run_round(state) do
    family = Address.family(state.entry.options.multicast_addr)
    ask = &Task.async(fn -> {&1, Dns.listed?(&1, family, @timeout_ms)} end)
    queries = state.list |> SeedList.queued() |> Enum.map(ask) |> Task.yield_many(@answer_ms)
    back = for {_query, {:ok, {name, true}}} <- queries, do: name

    list = SeedList.prefer(state.list, &(&1 in back or &1 in state.back_late))
    # Prompt answers go first, because a late name may time out again and end the round.
    list = %{list | preferred: Enum.sort_by(list.preferred, &(&1 not in back))}
    {state, pause} = look_up(%{state | list: list}, family)

    late_answers = for {query, nil} <- queries, do: Task.shutdown(query, :brutal_kill)
    back_late = for {:ok, {name, true}} <- late_answers, do: name
    {%{state | back_late: back_late}, pause}
  end

  defp look_up(state, family) do
    answers = SeedList.look_up(state.list, family, &Dns.seed/2, @timeout_ms)
    peers = connected_addresses(state.entry)
    state = Enum.reduce(answers, state, &learn(&2, &1, peers))
    {state, SeedList.pause(state.list, peers)}
  end

  defp learn(state, {name, answer}, peers) do
    now = Clock.now()
    {event, list} = SeedList.learn(state.list, name, answer, peers, now)
    %{state | list: list} |> report(name, event) |> publish()
  end

  # Gives the targets to the loop, and notes them and the present warnings for the status.
  defp publish(%{entry: entry, list: list} = state) do
    :ok = Native.set_seeds(entry.native, SeedList.targets(list))
    warnings = SeedList.warnings(list)
    Entry.put_note(entry, :seed_warnings, warnings)
    Entry.put_note(entry, :seeds, SeedList.describe(list))

    case List.keyfind(warnings, :seeds_cut, 0) do
      nil -> state
      event -> report(state, :too_many_addresses, event)
    end
  end

  defp report(state, subject, event) do
    {report?, history} = Throttle.check(state.reported[subject], event)
    if report?, do: Reporter.report(state.entry, event)
    %{state | reported: Map.put(state.reported, subject, history)}
  end

  defp connected_addresses(entry) do
    case Loop.ask(entry, &Native.peers/1) do
      {:ok, peers} -> for %{state: :connected, address: address} <- peers, do: address
      {:error, _stopped_or_busy} -> []
    end
  end
end
