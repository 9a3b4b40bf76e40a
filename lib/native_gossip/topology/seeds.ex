defmodule NativeGossip.Topology.Seeds do
  @moduledoc false
  # Resolves the host names in the option `seeds`, regularly and outside the loop, which must not wait for the DNS.
  # A name that stops resolving keeps its addresses.

  use GenServer

  alias NativeGossip.{Events, Native, Options}
  alias NativeGossip.Options.Address
  alias NativeGossip.Output.Log
  alias NativeGossip.Topology.{Directory, Loop}

  # Pauses between rounds: if each name leads to a peer, and if not. Replicas that start together may each find only
  # themselves in the DNS at first.
  @refresh_ms 30_000
  @retry_ms 5_000

  # A resolver asks its second name server after 5 s.
  @timeout_ms 10_000

  @enforce_keys [:topology, :family, :seeds, :publish, :sources]
  defstruct @enforce_keys ++
              [
                resolve: &:inet.getaddrs/2,
                send_after: &Process.send_after/3,
                timeout: @timeout_ms,
                addresses: %{},
                failures: %{},
                log: %{}
              ]

  @doc """
  Starts the process. Tests replace `:resolve`, `:send_after`, `:timeout`, and `:publish` and `:sources`, which are MFAs
  because closures wouldn't survive a code reload.
  """
  @spec start_link(Directory.entry(), keyword) :: GenServer.on_start()
  def start_link(%{options: options} = entry, overrides \\ []) do
    state = %__MODULE__{
      topology: entry.topology,
      family: Address.family(options.multicast_addr),
      seeds: options.seeds,
      publish: {__MODULE__, :publish, [entry]},
      sources: {__MODULE__, :sources, [entry]}
    }

    GenServer.start_link(__MODULE__, struct!(state, overrides))
  end

  @doc "Gives the loop its targets, and the status the warnings that currently apply."
  @spec publish(Directory.entry(), [{:inet.ip_address(), :inet.port_number()}], [Events.t()]) ::
          :ok
  def publish(entry, targets, warnings) do
    :ok = Native.set_seeds(entry.native, targets)
    Directory.put(entry, :seed_warnings, warnings)
  end

  @doc "The addresses from which connected peers are heard."
  @spec sources(Directory.entry()) :: [:inet.ip_address()]
  def sources(entry),
    do:
      for(
        {:ok, peers} <- [Loop.ask(entry, &Native.peers/1)],
        %{state: :connected} = peer <- peers,
        do: peer.address
      )

  @impl true
  def init(state) do
    send(self(), :round)
    {:ok, publish(state)}
  end

  @impl true
  def handle_info(:round, state) do
    state = resolve_all(state)
    state.send_after.(self(), :round, if(settled?(state), do: @refresh_ms, else: @retry_ms))
    {:noreply, state}
  end

  def handle_info(_stray, state), do: {:noreply, state}

  defp settled?(%{sources: {module, function, arguments}} = state) do
    sources = apply(module, function, arguments)
    state.failures == %{} and Enum.all?(Map.values(state.addresses), &(&1 -- sources != &1))
  end

  # Each answer is published at once, so a slow name delays no other.
  defp resolve_all(%{resolve: resolve, family: family} = state) do
    for({host, _port} when is_binary(host) <- state.seeds, uniq: true, do: host)
    |> Task.async_stream(&{&1, resolve(&1, resolve, family)},
      max_concurrency: Options.max_seeds(),
      ordered: false,
      timeout: state.timeout,
      on_timeout: :kill_task,
      zip_input_on_exit: true
    )
    |> Enum.reduce(state, fn
      {:ok, {name, answer}}, state -> state |> learn(name, answer) |> publish()
      {:exit, {name, reason}}, state -> state |> learn(name, {:error, reason}) |> publish()
    end)
  end

  # An IPv6 socket can't reach IPv4-mapped addresses. Sorted, because name servers rotate their answers.
  defp resolve(name, resolve, family) do
    with {:ok, found} <- resolve.(String.to_charlist(name), family) do
      parsed = for {:ok, address} <- Enum.map(found, &Address.parse/1), uniq: true, do: address

      case Enum.filter(parsed, &(Address.family(&1) == family)) do
        [] -> {:error, :nxdomain}
        addresses -> {:ok, Enum.sort(addresses)}
      end
    end
  catch
    _kind, reason -> {:error, reason}
  end

  defp learn(state, name, {:ok, addresses}) do
    state = put_in(state.addresses[name], addresses)
    state = %{state | failures: Map.delete(state.failures, name)}
    log(state, name, {:seed_resolved, %{name: name, addresses: addresses}})
  end

  defp learn(state, name, {:error, reason}) do
    event = {:seed_unresolved, %{name: name, reason: reason}}
    log(put_in(state.failures[name], event), name, event)
  end

  defp publish(%{publish: {module, function, arguments}} = state) do
    {literal, named} = Enum.split_with(state.seeds, fn {host, _port} -> is_tuple(host) end)
    resolved = for {name, port} <- named, ip <- Map.get(state.addresses, name, []), do: {ip, port}
    {targets, rest} = (literal ++ resolved) |> Enum.uniq() |> Enum.split(Options.max_seeds())
    cut = if rest == [], do: [], else: [{:seeds_cut, %{max: Options.max_seeds()}}]
    apply(module, function, arguments ++ [targets, Map.values(state.failures) ++ cut])
    Enum.reduce(cut, state, &log(&2, :cut, &1))
  end

  defp log(state, subject, event) do
    {log?, history} = Log.throttle(state.log[subject], event)
    if log?, do: Events.emit(state.topology, event)
    put_in(state.log[subject], history)
  end
end
