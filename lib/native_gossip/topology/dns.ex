defmodule NativeGossip.Topology.Dns do
  @moduledoc false
  # What the name of a seed stands for: its addresses, or if it has none, those of its SRV records' targets.

  alias NativeGossip.Options
  alias NativeGossip.Options.Address

  # In ms, for the SRV records and again for their targets. Both fit into the timeout of a name, so a target that gets no
  # answer doesn't cost the others.
  @query_ms 3_000

  @type answer :: {:ok, [:inet.ip_address(), ...]} | {:error, term}

  @spec seed(String.t(), Address.family()) :: answer
  def seed(name, family) do
    with {:error, :nxdomain} <- host(name, family), do: service(name, family)
  end

  @doc "The addresses of a host in this family. The error is `:other_family` if it only has others."
  @spec host(String.t(), Address.family()) :: answer
  def host(name, family), do: in_family(family, &:inet.getaddrs(String.to_charlist(name), &1))

  # A record's port belongs to another service. One target more than the limit is enough to report that it was reached.
  defp service(name, family) do
    targets = for {_priority, _weight, _port, target} <- query(name, :srv), do: target
    targets = targets |> :lists.usort() |> Enum.take(Options.max_seeds() + 1)
    in_family(family, &{:ok, addresses(targets, &1)})
  end

  # The system's resolver has four workers, which other seeds and Erlang's dials need too. So this asks the name server.
  defp addresses(targets, family) do
    type = if family == :inet, do: :a, else: :aaaa

    targets
    |> Task.async_stream(&query(&1, type),
      max_concurrency: length(targets) + 1,
      timeout: :infinity
    )
    |> Enum.flat_map(fn {:ok, addresses} -> addresses end)
  end

  defp query(name, type) do
    case :inet_res.getbyname(to_charlist(name), type, @query_ms) do
      {:ok, {:hostent, _name, _aliases, _type, _length, records}} -> records
      {:error, _reason} -> []
    end
  end

  defp in_family(family, look_up) do
    with {:error, :nxdomain} <- usable(look_up, family) do
      case usable(look_up, Address.other_family(family)) do
        {:ok, _addresses} -> {:error, :other_family}
        {:error, _reason} -> {:error, :nxdomain}
      end
    end
  end

  # An IPv6 socket can't reach IPv4-mapped addresses. `Address.parse/1` turns them into IPv4, so the filter drops them.
  # Name servers rotate their answers, which would look like a change if they weren't sorted.
  defp usable(look_up, family) do
    with {:ok, found} <- look_up.(family) do
      parsed = for {:ok, address} <- Enum.map(found, &Address.parse/1), uniq: true, do: address

      case Enum.filter(parsed, &(Address.family(&1) == family)) do
        [] -> {:error, :nxdomain}
        addresses -> {:ok, Enum.sort(addresses)}
      end
    end
  end
end
