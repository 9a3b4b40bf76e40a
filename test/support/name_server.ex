defmodule NativeGossip.Test.NameServer do
  @moduledoc "A name server on the loopback of one host, which only the programs of that host ask."

  alias NativeGossip.Dev.{Beam, Lan}
  alias NativeGossip.Dev.Network.Host

  @typedoc "The records by name and type. A query for `:silent` ones gets no answer, and one for `:servfail` ones that error."
  @type zone :: %{{String.t(), :a | :aaaa | :srv} => [term] | :silent | :servfail}

  @doc "Returns the VM that runs the server, and the host with a resolver that asks it."
  @spec start(Host.t(), folder :: Path.t(), zone) :: {Beam.t(), Host.t()}
  def start(host, folder, zone) do
    server = Lan.beam(host, name: nil, applications: [])
    :ok = Beam.call(server, __MODULE__, :listen, [zone, {127, 0, 0, 1}])

    file = Path.join(folder, "resolv.conf")
    File.write!(file, "nameserver 127.0.0.1\nsearch test\n")
    {server, Host.with_file(host, file, "/etc/resolv.conf")}
  end

  @doc "Starts a further server, at 127.0.0.2, that knows no name. Returns that address."
  @spec start_empty(Host.t()) :: String.t()
  def start_empty(host) do
    server = Lan.beam(host, name: nil, applications: [])
    :ok = Beam.call(server, __MODULE__, :listen, [%{}, {127, 0, 0, 2}])
    "127.0.0.2"
  end

  @spec put(Beam.t(), zone) :: :ok
  def put(server, zone), do: Beam.call(server, :persistent_term, :put, [__MODULE__, zone])

  @doc "The names and types that were asked for."
  @spec queries(Beam.t()) :: [{String.t(), atom}]
  def queries(server),
    do: for({query} <- Beam.call(server, :ets, :tab2list, [__MODULE__]), do: query)

  @doc false
  @spec listen(zone, :inet.ip4_address()) :: :ok
  def listen(zone, address) do
    :persistent_term.put(__MODULE__, zone)
    :proc_lib.start(__MODULE__, :init, [address])
  end

  @doc false
  @spec init(:inet.ip4_address()) :: no_return
  def init(address) do
    __MODULE__ = :ets.new(__MODULE__, [:named_table, :public])
    options = [:binary, ip: address, active: false]
    {:ok, udp} = :gen_udp.open(53, [recbuf: 1_000_000] ++ options)
    {:ok, tcp} = :gen_tcp.listen(53, [packet: 2] ++ options)
    _pid = spawn_link(__MODULE__, :serve_tcp, [tcp])
    :proc_lib.init_ack(:ok)
    serve_udp(udp)
  end

  defp serve_udp(socket) do
    {:ok, {address, port, packet}} = :gen_udp.recv(socket, 0)

    _ =
      with {:ok, answer} <- answer(packet, 512), do: :gen_udp.send(socket, address, port, answer)

    serve_udp(socket)
  end

  @doc false
  @spec serve_tcp(:gen_tcp.socket()) :: no_return
  def serve_tcp(listener) do
    {:ok, socket} = :gen_tcp.accept(listener)

    _ =
      with {:ok, packet} <- :gen_tcp.recv(socket, 0),
           {:ok, answer} <- answer(packet, 65_535),
           do: :gen_tcp.send(socket, answer)

    :ok = :gen_tcp.close(socket)
    serve_tcp(listener)
  end

  defp answer(packet, limit) do
    {:ok, message} = :inet_dns.decode(packet)
    [query] = :inet_dns.msg(message, :qdlist)
    key = {to_string(:inet_dns.dns_query(query, :domain)), :inet_dns.dns_query(query, :type)}
    true = :ets.insert(__MODULE__, {key})

    case Map.get(:persistent_term.get(__MODULE__), key, []) do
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
