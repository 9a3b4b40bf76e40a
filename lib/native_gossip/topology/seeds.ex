defmodule NativeGossip.Topology.Seeds do
  @moduledoc false
  # Resolves the host names in the option `seeds`, regularly and outside the loop, which must not
  # wait for the DNS.

  use GenServer

  alias NativeGossip.Native
  alias NativeGossip.Topology.{Deadline, Dns, Entry, Loop, Reporter, SeedList, Throttle}
  alias NativeGossip.Util.{Address, Clock}

  # A resolver only asks its second name server after 5 s, so this leaves time for that one to
  # answer.
  @timeout_ms 10_000

  # A name server that works answers within this time.
  @answer_ms 400

  @retry_ms 1_000

  # `reported` maps each host name to its `Throttle` history, which limits the events about that
  # name. The history of the `:seeds_cut` event is under the key `:too_many_addresses`.
  @enforce_keys [:entry, :list]
  defstruct @enforce_keys ++ [reported: %{}]

  @spec start_link(Entry.t()) :: GenServer.on_start()
  def start_link(entry), do: GenServer.start_link(__MODULE__, entry)

  @impl true
  def init(entry) do
    send(self(), :round)
    {:ok, publish(%__MODULE__{entry: entry, list: %SeedList{seeds: entry.options.seeds}})}
  end

  @impl true
  def handle_info(:round, state) do
    {state, pause} = if room?(), do: look_up(state), else: {state, @retry_ms}
    Process.send_after(self(), :round, pause)
    {:noreply, state}
  end

  def handle_info(_stray, state), do: {:noreply, state}

  # A round of lookups starts processes. If the VM has no room for them, this one would crash
  # again and again, and take the topology down.
  defp room?, do: :erlang.system_info(:process_count) < 0.99 * :erlang.system_info(:process_limit)

  defp look_up(%{entry: entry} = state) do
    family = Address.family(entry.options.multicast_addr)
    list = SeedList.prefer(state.list, &back?(&1, family))
    answers = SeedList.look_up(list, family, &Dns.seed/2, @timeout_ms)
    peers = connected_addresses(entry)
    state = Enum.reduce(answers, %{state | list: list}, &learn(&2, &1, peers))
    {state, SeedList.pause(state.list, peers)}
  end

  # Asks the name server directly, which takes no worker of the VM's resolver. That can't replace
  # a lookup, because the system may have other sources of names, such as mDNS.
  defp back?(name, family) do
    types = [if(family == :inet, do: :a, else: :aaaa), :srv]
    queries = for type <- types, do: fn -> :inet_res.getbyname(~c"#{name}", type) end
    match?({:ok, _records}, Deadline.first(queries, 0, @answer_ms))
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
