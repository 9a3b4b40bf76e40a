defmodule NativeGossip.Topology.Seeds.SeedList do
  @moduledoc false
  # The `seeds` option, together with the addresses that its host names resolve to. A name that
  # stops resolving keeps its last addresses. A name also keeps the address of a connected peer if
  # a new answer lacks it, because some name servers only return a few records at a time.

  alias NativeGossip.Options.Schema
  alias NativeGossip.Topology.Event
  alias NativeGossip.Topology.Seeds.Dns
  alias NativeGossip.Util.{Address, Clock}

  # In ms. At a cold start, a service's DNS name has no address until its first node is ready. So
  # for this long, a name that doesn't resolve is `expected`.
  @grace 15_000

  # In ms. Erlang reports a timeout of the system's resolver as `:nxdomain`, so only the duration
  # tells the two apart. This is longer than `Dns` waits for SRV records.
  @slow_failure 3_000

  defstruct seeds: [], addresses: %{}, failures: %{}, timed_out: [], preferred: []

  @type target :: {:inet.ip_address(), :inet.port_number()}

  @typedoc """
  `failures` has the names that don't resolve: since when, and the event that says so. `timed_out`
  has those whose last lookup timed out, the oldest first. `preferred` has those among them that
  skip the queue in this round.
  """
  @type t :: %__MODULE__{
          seeds: [target | {name :: String.t(), :inet.port_number()}],
          addresses: %{String.t() => [:inet.ip_address()]},
          failures: %{String.t() => {since_ms :: integer, Event.t()}},
          timed_out: [String.t()],
          preferred: [String.t()]
        }

  @doc "The host names among the seeds."
  @spec names(t) :: [String.t()]
  def names(list), do: for({host, _port} <- list.seeds, is_binary(host), uniq: true, do: host)

  @doc """
  Streams `{name, answer}` as the answers come, so that a slow name delays no other.

  The VM's resolver has four workers, and three lookups that hang are enough to block those of the
  application. So names that have timed out go last, one at a time. The stream ends when one of
  them times out again, and the next call continues with the rest.
  """
  @spec look_up(t, Address.family(), (String.t(), Address.family() -> Dns.answer()), timeout) ::
          Enumerable.t()
  def look_up(list, family, resolver, timeout) do
    ask = &resolve_all(&1, family, resolver, timeout)
    queue = Enum.uniq(list.preferred ++ list.timed_out)
    Stream.concat(ask.(names(list) -- queue), until_timeout(queue, ask))
  end

  defp until_timeout(names, ask) do
    Stream.unfold(names, fn
      [] ->
        nil

      [name | rest] ->
        [{^name, answer}] = Enum.to_list(ask.([name]))
        {{name, answer}, if(answer == {:error, :timeout}, do: [], else: rest)}
    end)
  end

  defp resolve_all(names, family, resolver, timeout) do
    names
    |> Task.async_stream(&{&1, resolve(&1, family, resolver)},
      max_concurrency: Schema.max_seeds(),
      ordered: false,
      timeout: timeout,
      on_timeout: :kill_task,
      zip_input_on_exit: true
    )
    |> Stream.map(fn
      {:ok, answered} -> answered
      {:exit, {name, reason}} -> {name, {:error, reason}}
    end)
  end

  defp resolve(name, family, resolver) do
    began = Clock.now()

    with {:error, :nxdomain} <- resolver.(name, family) do
      {:error, if(Clock.now() - began >= @slow_failure, do: :timeout, else: :nxdomain)}
    end
  catch
    _kind, reason -> {:error, reason}
  end

  @doc "The names that wait for their turn. If only one has timed out, it needn't wait."
  @spec queued(t) :: [String.t()]
  def queued(%{timed_out: [_, _ | _] = names}), do: names
  def queued(_list), do: []

  @doc """
  Call this before each round. Among the names that have timed out, it lets those go first that
  seem to be back. They may time out again, so it never does that in two rounds in a row.
  Otherwise the other names might never get their turn.
  """
  @spec prefer(t, back? :: (String.t() -> boolean)) :: t
  def prefer(%{preferred: []} = list, back?),
    do: %{list | preferred: Enum.filter(queued(list), back?)}

  def prefer(list, _back?), do: %{list | preferred: []}

  @doc """
  Records the DNS answer for a name, and returns the event that describes it. `peers` are the
  addresses of the connected peers.
  """
  @spec learn(
          t,
          name :: String.t(),
          Dns.answer(),
          peers :: [:inet.ip_address()],
          now_ms :: integer
        ) ::
          {Event.t(), t}
  def learn(list, name, answer, peers, now) do
    others = List.delete(list.timed_out, name)
    timed_out = if answer == {:error, :timeout}, do: others ++ [name], else: others
    record(%{list | timed_out: timed_out}, name, answer, peers, now)
  end

  defp record(list, name, {:ok, addresses}, peers, _now) do
    event = {:seed_resolved, %{name: name, addresses: addresses}}
    kept = Enum.filter(Map.get(list.addresses, name, []), &(&1 in peers))
    list = %{list | addresses: Map.put(list.addresses, name, :lists.usort(addresses ++ kept))}
    {event, %{list | failures: Map.delete(list.failures, name)}}
  end

  defp record(list, name, {:error, reason}, _peers, now) do
    {since, _earlier_event} = Map.get(list.failures, name, {now, nil})
    event = {:seed_unresolved, %{name: name, reason: reason, expected: now - since < @grace}}
    {event, %{list | failures: Map.put(list.failures, name, {since, event})}}
  end

  @doc """
  Where to send heartbeats, with one list for each seed. If there are more targets than
  `Schema.max_seeds/0`, addresses that come from host names are dropped before literal ones.
  """
  @spec targets(t) :: [[target, ...]]
  def targets(list) do
    entries = entries(list)
    kept = entries |> distinct() |> Enum.take(Schema.max_seeds()) |> MapSet.new()

    entries
    |> Enum.map(fn targets -> Enum.filter(targets, &(&1 in kept)) end)
    |> Enum.reject(&(&1 == []))
  end

  @doc "Each seed as it was given, with the addresses that it stands for."
  @spec describe(t) :: [%{host: term, port: :inet.port_number(), addresses: [:inet.ip_address()]}]
  def describe(list) do
    for {host, port} <- list.seeds do
      addresses = if is_tuple(host), do: [host], else: Map.get(list.addresses, host, [])
      %{host: host, port: port, addresses: addresses}
    end
  end

  @doc "The findings that apply now, as events."
  @spec warnings(t) :: [Event.t()]
  def warnings(list) do
    unresolved = for {_name, {_since, event}} <- list.failures, do: event

    if length(distinct(entries(list))) > Schema.max_seeds() do
      unresolved ++ [{:seeds_cut, %{max: Schema.max_seeds()}}]
    else
      unresolved
    end
  end

  # The targets of each seed. Literal addresses come first, so that the limit drops them last.
  defp entries(list) do
    {literal, named} = Enum.split_with(list.seeds, fn {host, _port} -> is_tuple(host) end)

    resolved =
      for {name, port} <- named do
        for address <- Map.get(list.addresses, name, []), do: {address, port}
      end

    Enum.map(literal, &[&1]) ++ resolved
  end

  defp distinct(entries), do: entries |> Enum.concat() |> Enum.uniq()

  @doc """
  The time until the next lookup, in ms. Replicas that start together may each find only their own
  address at first. So the long pause only applies once every name resolves to the address of a
  connected peer. The pause is short while names that have timed out wait for their turn.
  """
  @spec pause(t, peers :: [:inet.ip_address()]) :: 1_000 | 5_000 | 30_000
  def pause(list, peers) do
    cond do
      Enum.any?(warnings(list), &match?({:seed_unresolved, %{expected: true}}, &1)) -> 1_000
      length(list.timed_out) > 1 -> 1_000
      settled?(list, peers) -> 30_000
      true -> 5_000
    end
  end

  @doc "Whether every name has resolved, and to the address of one of these connected peers."
  @spec settled?(t, peers :: [:inet.ip_address()]) :: boolean
  def settled?(list, peers) do
    leads_to_peer? = fn {_name, addresses} -> Enum.any?(addresses, &(&1 in peers)) end
    list.failures == %{} and Enum.all?(list.addresses, leads_to_peer?)
  end
end
