defmodule NativeGossip.Topology.SeedList do
  @moduledoc false
  # The option `seeds`, and what its host names stand for. A name that stops resolving keeps its addresses.

  alias NativeGossip.Options
  alias NativeGossip.Options.Address
  alias NativeGossip.Topology.Event

  defstruct seeds: [], addresses: %{}, failures: %{}

  @type t :: %__MODULE__{}
  @type answer :: {:ok, [:inet.ip_address(), ...]} | {:error, term}

  @doc "Streams `{name, answer}` as the answers come, so that a slow name delays no other."
  @spec look_up(t, Address.family(), (charlist, Address.family() -> term), timeout) ::
          Enumerable.t()
  def look_up(list, family, resolver, timeout) do
    for({host, _port} when is_binary(host) <- list.seeds, uniq: true, do: host)
    |> Task.async_stream(&{&1, resolve(&1, family, resolver)},
      max_concurrency: Options.max_seeds(),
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

  # An IPv6 socket can't reach IPv4-mapped addresses. Sorted, because name servers rotate their answers.
  defp resolve(name, family, resolver) do
    with {:ok, found} <- resolver.(String.to_charlist(name), family) do
      parsed = for {:ok, address} <- Enum.map(found, &Address.parse/1), uniq: true, do: address

      case Enum.filter(parsed, &(Address.family(&1) == family)) do
        [] -> {:error, :nxdomain}
        addresses -> {:ok, Enum.sort(addresses)}
      end
    end
  catch
    _kind, reason -> {:error, reason}
  end

  @spec learn(t, name :: String.t(), answer) :: {Event.t(), t}
  def learn(list, name, {:ok, addresses}) do
    list = %{put_in(list.addresses[name], addresses) | failures: Map.delete(list.failures, name)}
    {{:seed_resolved, %{name: name, addresses: addresses}}, list}
  end

  def learn(list, name, {:error, reason}) do
    event = {:seed_unresolved, %{name: name, reason: reason}}
    {event, put_in(list.failures[name], event)}
  end

  @doc "Where to send heartbeats, and the warnings that apply."
  @spec targets(t) :: {[{:inet.ip_address(), :inet.port_number()}], [Event.t()]}
  def targets(list) do
    {literal, named} = Enum.split_with(list.seeds, fn {host, _port} -> is_tuple(host) end)
    resolved = for {name, port} <- named, ip <- Map.get(list.addresses, name, []), do: {ip, port}
    {targets, rest} = (literal ++ resolved) |> Enum.uniq() |> Enum.split(Options.max_seeds())
    cut = if rest == [], do: [], else: [{:seeds_cut, %{max: Options.max_seeds()}}]
    {targets, Map.values(list.failures) ++ cut}
  end

  @doc "The ms until the next lookup. Replicas that start together may each find only themselves at first."
  @spec pause(t, peers :: [:inet.ip_address()]) :: 5_000 | 30_000
  def pause(list, peers) do
    leads_to_peer? = fn {_name, addresses} -> Enum.any?(addresses, &(&1 in peers)) end
    if list.failures == %{} and Enum.all?(list.addresses, leads_to_peer?), do: 30_000, else: 5_000
  end
end
