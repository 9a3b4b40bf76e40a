defmodule NativeGossip.Doctor.Exchange do
  @moduledoc false
  # The doctor's test packets. One doctor asks by multicast and by unicast, and another answers which of them arrived.
  #
  # A packet is a heartbeat without a node, and as long as a sealed one, so every strategy ignores it, the stock one too.
  # An answer is no longer than its question, so it can't amplify an attack. It comes from the topology's port, so a
  # firewall that lets the question out lets it in.

  alias NativeGossip.{Options, Status}
  alias NativeGossip.Options.Address

  # The external format of %{"native_gossip_doctor" => <<kind, tag::128>>}, up to the kind.
  @prefix <<"heartbeat::", 131, ?t, 1::32, ?m, 20::32, "native_gossip_doctor", ?m, 17::32>>

  # The kinds of packets.
  @echo 0
  @by_group 1
  @by_unicast 2
  @got_group 3
  @got_unicast 4
  @got_both 5

  # Enough rounds to measure losses.
  @rounds 20
  @round_ms 100

  # Tags and doctors that the answering side remembers.
  @remembered 64

  @type result :: %{
          host: String.t(),
          address: :inet.ip_address() | nil,
          sent: :ok | {:error, term},
          arrived: [:unicast | :multicast],
          received: non_neg_integer,
          missing: non_neg_integer
        }

  @doc "Sends a packet to the group with a TTL of 0, so that only this host gets it. A broadcast reaches the LAN."
  @spec send_to_self(Options.t(), Status.membership()) :: :ok | {:unsent, term} | :untested
  def send_to_self(options, interface) do
    # Whether Windows returns such a packet is unknown, so silence would prove nothing there.
    with {:unix, _os} <- :os.type(),
         {:ok, socket} <- open(%{options | multicast_ttl: 0}) do
      sent = send_to_group(socket, packet(@echo, <<0::128>>), options, interface)
      _ = :socket.close(socket)
      with {:error, reason} <- sent, do: {:unsent, reason}
    else
      _unavailable -> :untested
    end
  end

  @doc "Asks the doctor at a host. The socket closes with the calling process."
  @spec ask(Options.t(), [Status.membership()], host :: String.t()) :: result
  def ask(options, interfaces, host) do
    result = %{host: host, address: nil, sent: :ok, arrived: [], received: 0, missing: 0}
    family = Address.family(options.multicast_addr)

    with {:ok, address} <- :inet.getaddr(String.to_charlist(host), family),
         {:ok, socket} <- open(options) do
      run = :crypto.strong_rand_bytes(15)

      sent =
        for round <- 1..@rounds, tag = <<run::binary, round>> do
          Enum.each(interfaces, &send_to_group(socket, packet(@by_group, tag), options, &1))
          Process.sleep(@round_ms)
          :socket.sendto(socket, packet(@by_unicast, tag), sockaddr(address, options.port))
        end

      answers =
        for {kind, <<^run::binary-size(15), round>>, from} <- packets(socket, now() + 500),
            do: {kind, round, from.addr}

      evaluate(%{result | address: address, sent: List.last(sent)}, answers)
    else
      error -> %{result | sent: error}
    end
  end

  # Every doctor in the group answers the multicast question, so that answer only counts from the right host.
  defp evaluate(%{address: address} = result, answers) do
    multicast? =
      Enum.any?(
        answers,
        &(match?({@got_both, _, _}, &1) or match?({@got_group, _, ^address}, &1))
      )

    rounds =
      for {kind, round, _} <- answers, kind in [@got_unicast, @got_both], uniq: true, do: round

    arrived = for {way, true} <- [unicast: rounds != [], multicast: multicast?], do: way

    # Questions before the other doctor started, or after it stopped, weren't lost.
    asked = if rounds == [], do: 0, else: Enum.max(rounds) - Enum.min(rounds) + 1
    %{result | arrived: arrived, received: length(rounds), missing: asked - length(rounds)}
  end

  @doc "Answers questions until a monotonic time. Returns the addresses that asked."
  @spec answer(Options.t(), [Status.membership()], deadline_ms :: integer) ::
          [:inet.ip_address()] | {:error, term}
  def answer(options, interfaces, deadline) do
    with {:ok, socket} <- open(options),
         :ok <- :socket.setopt(socket, {:socket, :reuseaddr}, true),
         :ok <- reuse_port(socket, :os.type()),
         :ok <- :socket.bind(socket, sockaddr(options.if_addr, options.port)) do
      Enum.each(interfaces, &join(socket, options.multicast_addr, &1))
      {_tags, doctors} = Enum.reduce(packets(socket, deadline), {[], []}, &reply(socket, &1, &2))
      Enum.sort(doctors)
    end
  end

  # The same choice as `share_port` in socket.rs: macOS and the BSDs only share a port if all its sockets set this.
  defp reuse_port(socket, {:unix, os}) when os not in [:linux, :sunos],
    do: :socket.setopt(socket, {:socket, :reuseport}, true)

  defp reuse_port(_socket, _os), do: :ok

  defp reply(socket, {@by_group, tag, from}, {tags, doctors}) do
    _ = :socket.sendto(socket, packet(@got_group, tag), from)
    {remember(tags, tag), remember(doctors, from.addr)}
  end

  defp reply(socket, {@by_unicast, tag, from}, {tags, doctors}) do
    kind = if tag in tags, do: @got_both, else: @got_unicast
    _ = :socket.sendto(socket, packet(kind, tag), from)
    {tags, remember(doctors, from.addr)}
  end

  defp reply(_socket, _other, state), do: state

  defp remember(list, item), do: [item | list] |> Enum.uniq() |> Enum.take(@remembered)

  defp packet(kind, tag), do: <<@prefix, kind, tag::binary>>

  defp packets(socket, deadline) do
    Stream.repeatedly(fn -> deadline - now() end)
    |> Stream.take_while(&(&1 > 0))
    |> Stream.flat_map(fn timeout ->
      case :socket.recvfrom(socket, 2_048, [], timeout) do
        {:ok, {from, <<@prefix, kind, tag::binary-size(16)>>}} -> [{kind, tag, from}]
        _other -> []
      end
    end)
  end

  defp open(options) do
    family = Address.family(options.multicast_addr)
    ttl = if family == :inet, do: {:ip, :multicast_ttl}, else: {:ipv6, :multicast_hops}

    with {:ok, socket} <- :socket.open(family, :dgram, :udp),
         :ok <- :socket.setopt(socket, {:socket, :broadcast}, options.broadcast_only),
         :ok <- :socket.setopt(socket, ttl, options.multicast_ttl),
         do: {:ok, socket}
  rescue
    # On Windows, :socket only exists since OTP 26.
    _error -> {:error, :enotsup}
  end

  defp send_to_group(socket, packet, options, interface)
       when options.broadcast_only or interface == :any,
       do: :socket.sendto(socket, packet, sockaddr(options.multicast_addr, options.port))

  defp send_to_group(socket, packet, options, interface) do
    {level, id} = selector(interface)

    with :ok <- :socket.setopt(socket, {level, :multicast_if}, id),
         do: send_to_group(socket, packet, options, :any)
  end

  defp join(socket, group, interface) do
    {level, id} = selector(interface)
    :socket.setopt(socket, {level, :add_membership}, %{multiaddr: group, interface: id})
  end

  defp selector(%{address: {_, _, _, _} = address}), do: {:ip, address}
  defp selector(%{index: index}), do: {:ipv6, index}

  defp sockaddr(address, port), do: %{family: Address.family(address), addr: address, port: port}

  defp now, do: System.monotonic_time(:millisecond)
end
