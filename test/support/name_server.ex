defmodule NativeGossip.Test.NameServer do
  @moduledoc """
  A name server on the loopback of one host, which only the programs of that host ask. It ends
  with its test.
  """

  alias NativeGossip.Dev.Network.Host

  @typedoc """
  The records by name and type. A query for `:silent` ones gets no answer, and one for `:servfail`
  ones that error.
  """
  @type zone :: %{{String.t(), :a | :aaaa | :srv} => [term] | :silent | :servfail}

  @doc "Returns the server, and the host with a resolver that asks it."
  @spec start(Host.t(), folder :: Path.t(), zone) :: {pid, Host.t()}
  def start(host, folder, zone) do
    file = Path.join(folder, "resolv.conf")
    File.write!(file, "nameserver 127.0.0.1\nsearch test\n")
    {listen(host, {127, 0, 0, 1}, zone), Host.with_file(host, file, "/etc/resolv.conf")}
  end

  @doc "Starts a further server that knows no name, and returns its address."
  @spec start_empty(Host.t()) :: String.t()
  def start_empty(host) do
    _server = listen(host, {127, 0, 0, 2}, %{})
    "127.0.0.2"
  end

  @spec put(pid, zone) :: :ok
  def put(server, zone), do: Agent.update(server, &%{&1 | zone: zone})

  @doc "From now on, each answer over UDP takes this long."
  @spec delay(pid, ms :: non_neg_integer) :: :ok
  def delay(server, ms), do: Agent.update(server, &%{&1 | delay: ms})

  @doc "The names and types that were asked for."
  @spec queries(pid) :: [{String.t(), atom}]
  def queries(server), do: Agent.get(server, &Enum.uniq(&1.queries))

  @doc "How often the IPv4 address of a name was asked for."
  @spec count(pid, name :: String.t()) :: non_neg_integer
  def count(server, name),
    do: Agent.get(server, fn state -> Enum.count(state.queries, &(&1 == {name, :a})) end)

  # The server runs in this VM, with its sockets on the host.
  defp listen(host, address, zone) do
    {:ok, server} = Agent.start_link(fn -> %{zone: zone, queries: [], delay: 0} end)
    options = [:binary, ip: address, active: false, netns: "/proc/#{host.os_pid}/ns/net"]
    {:ok, udp} = :gen_udp.open(53, [recbuf: 1_000_000] ++ options)
    {:ok, tcp} = :gen_tcp.listen(53, [packet: 2] ++ options)
    spawn_link(fn -> serve_udp(server, udp) end)
    spawn_link(fn -> serve_tcp(server, tcp) end)
    server
  end

  defp serve_udp(server, socket) do
    with {:ok, {address, port, packet}} <- :gen_udp.recv(socket, 0) do
      _ =
        with {:ok, answer} <- answer(server, packet, 512) do
          delay = Agent.get(server, & &1.delay)
          :timer.apply_after(delay, :gen_udp, :send, [socket, address, port, answer])
        end

      serve_udp(server, socket)
    end
  end

  defp serve_tcp(server, listener) do
    with {:ok, socket} <- :gen_tcp.accept(listener) do
      _ =
        with {:ok, packet} <- :gen_tcp.recv(socket, 0),
             {:ok, answer} <- answer(server, packet, 65_535),
             do: :gen_tcp.send(socket, answer)

      :ok = :gen_tcp.close(socket)
      serve_tcp(server, listener)
    end
  end

  defp answer(server, packet, limit) do
    {:ok, message} = :inet_dns.decode(packet)
    [query] = :inet_dns.msg(message, :qdlist)
    key = {to_string(:inet_dns.dns_query(query, :domain)), :inet_dns.dns_query(query, :type)}
    zone = Agent.get_and_update(server, &{&1.zone, %{&1 | queries: [key | &1.queries]}})

    case Map.get(zone, key, []) do
      :silent ->
        :silent

      :servfail ->
        {:ok, encode(message, [], rcode: 2)}

      records ->
        whole = encode(message, records, tc: false)
        {:ok, if(byte_size(whole) <= limit, do: whole, else: encode(message, [], tc: true))}
    end
  end

  defp encode(message, records, flags) do
    [query] = :inet_dns.msg(message, :qdlist)
    fields = Keyword.take(:inet_dns.dns_query(query), [:domain, :type, :class])
    answers = for data <- records, do: :inet_dns.make_rr([data: data, ttl: 3_600] ++ fields)
    header = :inet_dns.make_header(:inet_dns.msg(message, :header), [qr: true, ra: true] ++ flags)
    :inet_dns.encode(:inet_dns.make_msg(header: header, qdlist: [query], anlist: answers))
  end
end
