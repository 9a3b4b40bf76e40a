defmodule NativeGossip.Topology.Dns do
  @moduledoc false
  # What the name of a seed stands for: its addresses, or if it has none, those of its SRV records' targets.

  alias NativeGossip.{Options, Otp}
  alias NativeGossip.Options.Address
  alias NativeGossip.Topology.Deadline

  # In ms, for the SRV records and for each target. That is well below the timeout of a name, so a target that gets no answer doesn't cost the others.
  @query_ms 2_000

  # In ms. A name server that works has answered by then.
  @head_start 400

  @type answer :: {:ok, [:inet.ip_address(), ...]} | {:error, term}

  @doc "The addresses of a host in this family. The error is `:other_family` if it only has others."
  @spec host(String.t(), Address.family()) :: answer
  def host(name, family) do
    with {:error, :nxdomain} <- of_host(name, family), do: why_unknown(name, [], family)
  end

  @doc "Like `host/2`, but also follows SRV records."
  @spec seed(String.t(), Address.family()) :: answer
  def seed(name, family) do
    with {:error, :nxdomain} <- of_host(name, family),
         targets = targets(name),
         {:error, :nxdomain} <- of_targets(targets, family),
         do: why_unknown(name, targets, family)
  end

  defp why_unknown(name, targets, family) do
    other = Address.other_family(family)

    with {:error, _} <- of_host(name, other), {:error, _} <- of_targets(targets, other) do
      {:error, :nxdomain}
    else
      {:ok, _addresses} -> {:error, :other_family}
    end
  end

  defp of_host(name, family) do
    with {:ok, found} <- :inet.getaddrs(String.to_charlist(name), family),
         do: usable(found, family)
  end

  # A record's port belongs to another service. One target more than the limit is enough to report that it was reached.
  defp targets(name) do
    search = fn ->
      candidates(name) |> Stream.map(&srv_records/1) |> Enum.find([], &(&1 != []))
    end

    targets = for {_priority, _weight, _port, target} <- in_time(search), do: target
    targets |> :lists.usort() |> Enum.take(Options.max_seeds() + 1)
  end

  # This is the order of `:inet_res`. Its own search would hide the error for one name behind that for the next.
  defp candidates(name) do
    searched =
      for domain <- Otp.search_domains(), do: ~c"#{name}.#{String.trim("#{domain}", ".")}."

    cond do
      String.ends_with?(name, ".") -> [~c"#{name}"]
      String.contains?(name, ".") -> [~c"#{name}." | searched]
      true -> searched ++ [~c"#{name}."]
    end
  end

  # OTP 28 and 29 take a truncated answer for an error, and seven long names are enough for that. They then wait for the other
  # name servers instead of asking again over TCP.
  defp srv_records(name) do
    queries = [fn -> over_udp(name) end, fn -> over_tcp(name) end]

    case Deadline.first(queries, @head_start, @query_ms) do
      {:ok, records} -> records
      {:error, _reason} -> []
    end
  end

  defp over_udp(name) do
    case :inet_res.getbyname(name, :srv) do
      {:error, reason} when reason != :nxdomain -> :error
      answer -> {:ok, records(answer)}
    end
  end

  # Over TCP, each name server gets five times this timeout.
  defp over_tcp(name) do
    case :inet_res.lookup(name, :in, :srv, usevc: true, timeout: 100) do
      [] -> :error
      records -> {:ok, records}
    end
  end

  # The system's resolver has four workers, which other seeds and Erlang's dials need too. So this asks the name server.
  defp of_targets(targets, family) do
    type = if family == :inet, do: :a, else: :aaaa
    addresses = &in_time(fn -> records(:inet_res.getbyname(&1, type)) end)

    targets
    |> Task.async_stream(addresses, max_concurrency: length(targets) + 1, timeout: :infinity)
    |> Enum.flat_map(fn {:ok, addresses} -> addresses end)
    |> usable(family)
  end

  # `:inet_res` raises if a search domain makes a name too long.
  defp in_time(query) do
    with {:error, _timeout_or_exception} <- Deadline.within(@query_ms, query), do: []
  end

  defp records({:ok, {:hostent, _name, _aliases, _type, _length, records}}), do: records
  defp records({:error, _reason}), do: []

  # An IPv6 socket can't reach IPv4-mapped addresses. `Address.parse/1` turns them into IPv4, so the filter drops them.
  # Name servers rotate their answers, which would look like a change if they weren't sorted.
  defp usable(found, family) do
    parsed = for {:ok, address} <- Enum.map(found, &Address.parse/1), uniq: true, do: address

    case Enum.filter(parsed, &(Address.family(&1) == family)) do
      [] -> {:error, :nxdomain}
      addresses -> {:ok, Enum.sort(addresses)}
    end
  end
end
