defmodule NativeGossip.Topology.Dns do
  @moduledoc false
  # What the name of a seed stands for: its addresses, or if it has none, those of its SRV
  # records' targets.

  alias NativeGossip.{Options, Otp}
  alias NativeGossip.Topology.Deadline
  alias NativeGossip.Util.Address

  # In ms, for the SRV records and for each target. That is well below the timeout of a name, so a
  # target that gets no answer doesn't cost the others.
  @query_ms 2_000

  # In ms. A name server that works has answered by then.
  @head_start 400

  @type answer :: {:ok, [:inet.ip_address(), ...]} | {:error, term}

  @doc """
  The addresses of a host in this family. The error is `:other_family` if it only has others.
  """
  @spec host(String.t(), Address.family()) :: answer
  def host(name, family) do
    with {:error, :nxdomain} <- of_host(name, family), do: why_unknown(name, [], family)
  end

  @doc """
  Like `host/2`, but also follows SRV records. The error is `{:targets, names}` if none of their
  targets has an address.
  """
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
      {:error, if(targets == [], do: :nxdomain, else: {:targets, targets})}
    else
      {:ok, _addresses} -> {:error, :other_family}
    end
  end

  defp of_host(name, family) do
    with {:ok, found} <- :inet.getaddrs(String.to_charlist(name), family),
         do: usable(found, family)
  end

  defp targets(name) do
    # A record's port belongs to another service, and the target "." says that there is none.
    targets = for {_priority, _weight, _port, target} <- search_srv(name), do: "#{target}"

    # One target more than the limit is enough to report that it was reached.
    (:lists.usort(targets) -- ["", "."]) |> Enum.take(Options.max_seeds() + 1)
  end

  # All candidates are asked for at once, so that those without an answer only take their time
  # once. A search domain that doesn't answer ends the search, as it does for the system: a later
  # one may have another cluster of that name. The name as given doesn't end it, since a short one
  # goes to the upstream server, which may take seconds to fail.
  defp search_srv(name) do
    as_given = ~c"#{name}."

    name
    |> candidates()
    |> concurrently(&{&1, srv_records(&1)})
    |> Enum.find_value([], fn
      {_candidate, {:ok, [_ | _] = records}} -> records
      {candidate, {:error, :timeout}} when candidate != as_given -> []
      _unknown_or_failed -> nil
    end)
  end

  # This is the order of `:inet_res`. Its own search reads a cache, which may only have a part of
  # a name's records.
  defp candidates(name) do
    domains = Enum.map(Otp.search_domains(), &String.trim("#{&1}", "."))
    searched = for domain <- domains, domain != "", do: ~c"#{name}.#{domain}."

    cond do
      String.ends_with?(name, ".") -> [~c"#{name}"]
      String.contains?(name, ".") -> [~c"#{name}." | searched]
      true -> searched ++ [~c"#{name}."]
    end
  end

  # OTP 28.4.2 began to take a truncated answer for an error, and seven long names are enough for
  # one. Later patches fix that (erlang/otp#11247), but those in between never ask again over TCP.
  # They ask the next server, which may not know the zone, so TCP comes before that. A query over
  # TCP waits five times its `timeout`.
  defp srv_records(name) do
    ways = [Otp.first_name_server(), [usevc: true, timeout: 100], []]
    queries = for options <- Enum.uniq(ways), do: fn -> ask(name, :srv, options) end
    Deadline.first(queries, @head_start, @query_ms)
  end

  defp of_targets(targets, family) do
    # `:inet_res` raises if a search domain makes a name too long.
    in_time = &records(Deadline.within(@query_ms, fn -> {:ok, of_target(&1, family)} end))
    targets |> concurrently(in_time) |> Enum.concat() |> usable(family)
  end

  # The system's resolver has four workers, which other seeds and Erlang's dials need too. So this
  # takes its steps instead.
  defp of_target(target, family) do
    type = if family == :inet, do: :a, else: :aaaa

    with [] <- Otp.in_hosts_file(target, family) do
      target
      |> candidates()
      |> Stream.map(&records(ask(&1, type, [])))
      |> Enum.find([], &(&1 != []))
    end
  end

  # This has no cache. After a SERVFAIL, it moves on without a pause, as the system's resolver
  # does. `:inet_res` takes that setting for a single query too, although its type doesn't list
  # it.
  defp ask(name, type, options) do
    case :inet_res.resolve(name, :in, type, Keyword.put(options, :servfail_retry_timeout, 0)) do
      {:ok, message} ->
        answers = Enum.map(:inet_dns.msg(message, :anlist), &:inet_dns.rr/1)
        {:ok, for(answer <- answers, answer[:type] == type, do: answer[:data])}

      {:error, :nxdomain} ->
        {:ok, []}

      {:error, reason} ->
        {:error, reason}
    end
  end

  defp records({:ok, records}), do: records
  defp records({:error, _reason}), do: []

  defp concurrently(items, function) do
    items
    |> Task.async_stream(function, max_concurrency: length(items) + 1, timeout: :infinity)
    |> Stream.map(fn {:ok, result} -> result end)
  end

  # An IPv6 socket can't reach IPv4-mapped addresses. `Address.parse/1` turns them into IPv4, so
  # the filter drops them. Name servers rotate their answers, which would look like a change if
  # they weren't sorted.
  defp usable(found, family) do
    parsed = for {:ok, address} <- Enum.map(found, &Address.parse/1), uniq: true, do: address

    case Enum.filter(parsed, &(Address.family(&1) == family)) do
      [] -> {:error, :nxdomain}
      addresses -> {:ok, Enum.sort(addresses)}
    end
  end
end
