defmodule NativeGossip.Doctor.Exchange do
  @moduledoc false
  # The doctor's test packets. One doctor sends questions by multicast and by unicast, and a
  # doctor on another host answers which of them arrived.
  #
  # A test packet has the format of a heartbeat, but no node name in it, and its length is valid
  # for an encrypted heartbeat. So every strategy ignores it, including the stock one.
  #
  # An answer is no longer than its question, so it can't amplify an attack. It is sent from the
  # topology's port, to which the question went. A firewall that let the question out therefore
  # lets the answer in.

  alias NativeGossip.{Options, Status}
  alias NativeGossip.Doctor.TestSocket
  alias NativeGossip.Topology.Seeds.Dns
  alias NativeGossip.Util.{Address, Clock}

  # The external format of %{"native_gossip_doctor" => <<kind, tag::128>>}, up to the kind.
  @prefix <<"heartbeat::", 131, ?t, 1::32, ?m, 20::32, "native_gossip_doctor", ?m, 17::32>>

  # The kinds of packets: the test of `send_to_self/2`, two questions, and three answers.
  @echo 0
  @by_group 1
  @by_unicast 2
  @got_group 3
  @got_unicast 4
  @got_both 5

  # Enough rounds to measure losses.
  @rounds 20
  @round_ms 100
  @last_answer_ms 500

  # How many tags and doctors the answering side remembers.
  @remembered 64

  @type result :: %{
          host: String.t(),
          address: :inet.ip_address() | nil,
          sent: :ok | {:error, term},
          arrived: [:unicast | :multicast],
          received: non_neg_integer,
          missing: non_neg_integer
        }

  @doc """
  Sends a test packet that should arrive back at this host. It goes to the group with a TTL of 0,
  so other hosts don't get it. With `broadcast_only` it is a broadcast, which does reach the LAN.
  """
  @spec send_to_self(Options.t(), Status.membership()) :: :ok | {:unsent, term} | :untested
  def send_to_self(options, interface) do
    # It is unknown whether Windows delivers such a packet to its own host. A missing packet would
    # prove nothing there, so the test is skipped.
    with {:unix, _os} <- :os.type(),
         {:ok, socket} <- TestSocket.open(%{options | multicast_ttl: 0}) do
      sent = TestSocket.send_to_group(socket, encode(@echo, <<0::128>>), options, interface)
      _ = :socket.close(socket)

      case sent do
        :ok -> :ok
        {:error, reason} -> {:unsent, reason}
      end
    else
      _unavailable -> :untested
    end
  end

  ## The doctor that asks

  @doc "Asks the doctor at a host."
  @spec ask(Options.t(), [Status.membership()], host :: String.t()) :: result
  def ask(options, interfaces, host) do
    result = %{host: host, address: nil, sent: :ok, arrived: [], received: 0, missing: 0}

    with {:ok, [address | _]} <-
           Dns.host(host, Address.family(options.multicast_addr)),
         {:ok, socket} <- TestSocket.open(options) do
      # Each question has a *tag*, which its answer repeats: this id, and the number of the round.
      test_id = :crypto.strong_rand_bytes(15)

      sent =
        for round <- 1..@rounds do
          send_round(socket, <<test_id::binary, round>>, address, options, interfaces)
        end

      answers = collect_answers(socket, test_id)
      evaluate(%{result | address: address, sent: List.last(sent)}, answers)
    else
      {:error, reason} -> %{result | sent: {:error, reason}}
    end
  end

  defp send_round(socket, tag, address, options, interfaces) do
    Enum.each(interfaces, &TestSocket.send_to_group(socket, encode(@by_group, tag), options, &1))
    Process.sleep(@round_ms)
    TestSocket.send_to(socket, encode(@by_unicast, tag), {address, options.port})
  end

  defp collect_answers(socket, test_id) do
    deadline = Clock.now() + @last_answer_ms

    for {<<@prefix, kind, ^test_id::binary-size(15), round>>, source} <-
          TestSocket.stream(socket, deadline) do
      %{kind: kind, round: round, address: source.addr}
    end
  end

  defp evaluate(result, answers) do
    rounds =
      for %{kind: kind, round: round} <- answers,
          kind in [@got_unicast, @got_both],
          uniq: true do
        round
      end

    unicast = if rounds == [], do: [], else: [:unicast]

    multicast =
      if Enum.any?(answers, &got_multicast?(&1, result.address)), do: [:multicast], else: []

    %{result | arrived: unicast ++ multicast, received: length(rounds), missing: gaps(rounds)}
  end

  # Every answering doctor in the group replies to the multicast question. So that reply only
  # counts if it comes from the host that is being tested.
  defp got_multicast?(%{kind: @got_group} = answer, address), do: answer.address == address
  defp got_multicast?(answer, _address), do: answer.kind == @got_both

  # Questions before the other doctor started, or after it stopped, weren't lost. So only gaps
  # between answers count.
  defp gaps([]), do: 0
  defp gaps(rounds), do: Enum.max(rounds) - Enum.min(rounds) + 1 - length(rounds)

  ## The doctor that answers

  @doc "Answers questions until a monotonic time. Returns the addresses that asked."
  @spec answer(Options.t(), [Status.membership()], deadline_ms :: integer) ::
          [:inet.ip_address()] | {:error, term}
  def answer(options, interfaces, deadline) do
    case TestSocket.listen(options, interfaces) do
      {:ok, socket} ->
        packets = TestSocket.stream(socket, deadline)
        seen = Enum.reduce(packets, %{group_tags: [], doctors: []}, &reply(socket, &1, &2))
        Enum.sort(seen.doctors)

      {:error, reason} ->
        {:error, reason}
    end
  end

  defp reply(socket, {<<@prefix, @by_group, tag::binary-size(16)>>, source}, seen) do
    _ = TestSocket.reply(socket, encode(@got_group, tag), source)
    %{group_tags: remember(seen.group_tags, tag), doctors: remember(seen.doctors, source.addr)}
  end

  defp reply(socket, {<<@prefix, @by_unicast, tag::binary-size(16)>>, source}, seen) do
    kind = if tag in seen.group_tags, do: @got_both, else: @got_unicast
    _ = TestSocket.reply(socket, encode(kind, tag), source)
    %{seen | doctors: remember(seen.doctors, source.addr)}
  end

  defp reply(_socket, _other_packet, seen), do: seen

  defp remember(list, item), do: [item | list] |> Enum.uniq() |> Enum.take(@remembered)

  defp encode(kind, tag), do: <<@prefix, kind, tag::binary>>
end
