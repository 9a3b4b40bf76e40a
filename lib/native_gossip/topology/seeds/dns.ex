defmodule NativeGossip.Topology.Seeds.Dns do
  @moduledoc false
  # Resolves the host name of a seed. If the name has no address of its own, this looks up its SRV
  # records, and returns the addresses of their targets.

  alias NativeGossip.Otp
  alias NativeGossip.Options.Schema
  alias NativeGossip.Otp.HostsFile
  alias NativeGossip.Util.{Address, Deadline}

  # In ms. The timeout for the SRV query, and for the lookup of each target. It is well below the
  # time that `Seeds` allows for a whole name, so if one target gets no answer, the addresses of
  # the others are still returned.
  @query_ms 2_000

  # In ms. How long an SRV query runs before the next method of asking starts too (see
  # `srv_records/1`). A working name server answers within this time.
  @head_start 400

  # One query for each name server, with the timeout of the system's resolver. By default,
  # `:inet_res` gives up on a query after less than a second, and sends it again.
  @ask_once [retry: 1, timeout: 5_000]

  @type answer :: {:ok, [:inet.ip_address(), ...]} | {:error, term}

  @doc """
  Returns the addresses of a host in this IP family. The error is `:other_family` if the host only
  has addresses of the other family.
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

  @doc """
  Whether a name has addresses or SRV records. This asks the name server directly, which takes no
  worker of the VM's resolver. It can't replace `seed/2`, because the system may have other
  sources of names, such as mDNS.
  """
  @spec listed?(String.t(), Address.family(), timeout) :: boolean
  def listed?(name, family, timeout) do
    types = [address_type(family), :srv]
    searches = for type <- types, do: fn -> search(name, type) end
    match?({:ok, _records}, Deadline.first(searches, 0, timeout))
  end

  defp address_type(:inet), do: :a
  defp address_type(:inet6), do: :aaaa

  # A timeout ends the search, so that a dead name server gets few queries.
  defp search(name, type) do
    name
    |> candidates()
    |> Stream.map(&ask(&1, type, @ask_once))
    |> Enum.find(&(match?({:ok, [_ | _]}, &1) or &1 == {:error, :timeout}))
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
    # The port in an SRV record belongs to another service, so it is ignored. The target "." means
    # that the record has no target.
    targets = for {_priority, _weight, _port, target} <- search_srv(name), do: "#{target}"

    # Keeps one target more than the limit of seeds, so that `SeedList` can still warn that the
    # limit was exceeded.
    (:lists.usort(targets) -- ["", "."]) |> Enum.take(Schema.max_seeds() + 1)
  end

  # Queries the name in all search domains concurrently, so that their timeouts don't add up. The
  # first candidate in the search order that has records wins.
  #
  # If a search domain times out, the search ends without a result, as it does in the system's
  # resolver: a later domain may have a different cluster under the same name. A timeout of the
  # name as it was given doesn't end the search, because a short name is forwarded to the upstream
  # server, which may take seconds to fail.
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

  # The full names to query, in the order in which `:inet_res` would search them. We don't use the
  # search of `:inet_res` itself, because it reads a cache that may only have some of a name's
  # records.
  defp candidates(name) do
    domains = Enum.map(Otp.search_domains(), &String.trim("#{&1}", "."))
    searched = for domain <- domains, domain != "", do: ~c"#{name}.#{domain}."

    cond do
      String.ends_with?(name, ".") -> [~c"#{name}"]
      String.contains?(name, ".") -> [~c"#{name}." | searched]
      true -> searched ++ [~c"#{name}."]
    end
  end

  # Asks in up to three ways, one after another: the first name server over UDP, then over TCP,
  # and then all name servers as usual.
  #
  # The reason is that some releases of OTP treat a truncated answer as an error, and seven long
  # names are enough to truncate one. That began with 26.2.5.19, 27.3.4.10, 28.4.2 and 29.0, and
  # later patches fix it (erlang/otp#11247). The affected releases never retry over TCP. They ask
  # the next server instead, which may not know the zone. So we try TCP ourselves before the other
  # servers. `:inet_res` lets a TCP query wait for five times its `timeout`.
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

  # The system's resolver only has four workers, which the other seeds and Erlang's dials need
  # too. So this function avoids it, and takes the same steps itself: first the hosts file, then
  # the DNS.
  defp of_target(target, family) do
    with [] <- HostsFile.addresses(target, family), do: from_name_server(target, family)
  end

  defp from_name_server(name, family) do
    name
    |> candidates()
    |> Stream.map(&records(ask(&1, address_type(family), [])))
    |> Enum.find([], &(&1 != []))
  end

  # Sends one query, without using a cache. After a SERVFAIL, the query moves on without a pause,
  # as the system's resolver does. `:inet_res.resolve/4` accepts `:servfail_retry_timeout` for
  # that, although its typespec doesn't list the option.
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
