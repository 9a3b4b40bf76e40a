defmodule NativeGossip.Diagnosis.Probe.Handshake do
  @moduledoc false
  # The last step of a probe: it runs Erlang's distribution handshake until the other node sends
  # its challenge. The probe never answers the challenge, so the cookie isn't used or tested.

  import Bitwise

  alias NativeGossip.Otp
  alias NativeGossip.Diagnosis.Probe.{Dialling, Tcp}
  alias NativeGossip.Topology.Distribution
  alias NativeGossip.Util.NodeName

  # The probe needs a name of its own: given this node's name, the other node would end a
  # connection that it has to this node. The other node makes an atom of the name, so it is the
  # same for all probes.
  @name "native_gossip_probe"

  # Flags of the distribution protocol. With `@digest_25`, a node says that it has all of
  # `@flags_25`.
  @published 0x1
  @digest_25 0x4000000
  @flags_25 0x1070F94

  # A challenge follows these statuses.
  @accepting ["sok", "sok_simultaneous"]

  # With these statuses, the other node refuses the probe's name. It may still accept this node's
  # real name, so the probe doesn't count them as failures.
  @refusing ["snok", "snot_allowed", "salive"]

  @tls_alert <<21, 3>>

  # In bytes. A challenge with the longest name fits.
  @longest_packet 1_100

  @doc "Returns `:ok` or the obstacle, with the facts so far."
  @spec run(node, Dialling.t(), facts :: map) :: {atom, map}
  def run(node, %Dialling{carrier: {_family, transport}} = dialling, facts) do
    endpoint = {facts.address, facts.port}

    case Tcp.connect(endpoint, Distribution.connect_options(), facts.timeout_ms) do
      {:ok, socket} ->
        send_name(socket, dialling.ours)
        read_answers(socket, node, transport, facts)

      :refused ->
        {:port_refused, facts}

      :unanswered ->
        {:port_filtered, facts}

      {:unreachable, reason} ->
        {:host_unreachable, %{facts | reason: reason}}
    end
  end

  defp send_name(socket, ours) do
    name = "#{@name}@#{NodeName.host(ours)}"
    creation = 0

    hello =
      <<?N, Otp.handshake_flags().offered::64, creation::32, byte_size(name)::16, name::binary>>

    _ = :gen_tcp.send(socket, [<<byte_size(hello)::16>>, hello])
    :ok
  end

  defp read_answers(socket, node, transport, facts) do
    case judge_status(receive_packet(socket, facts.timeout_ms), transport) do
      :challenge_follows -> judge_challenge(receive_packet(socket, facts.timeout_ms), node, facts)
      :tls_follows -> judge_tls(facts)
      {:refused_as, status} -> {:ok, %{facts | status: status}}
      outcome -> {outcome, facts}
    end
  end

  defp receive_packet(socket, timeout) do
    case :gen_tcp.recv(socket, 2, timeout) do
      {:ok, @tls_alert} -> :tls
      {:ok, <<size::16>>} when size in 1..@longest_packet -> :gen_tcp.recv(socket, size, timeout)
      {:ok, _other} -> :foreign
      {:error, reason} -> {:error, reason}
    end
  end

  # The first argument is the other node's answer, and the second is this node's transport.
  defp judge_status(:tls, :tcp), do: :tls_there
  defp judge_status(:tls, _transport), do: :tls_follows

  defp judge_status({:ok, status}, :tls) when status in @accepting or status in @refusing do
    :tls_here
  end

  defp judge_status({:ok, status}, _transport) when status in @accepting, do: :challenge_follows

  defp judge_status({:ok, "s" <> word = status}, _transport) when status in @refusing do
    {:refused_as, word}
  end

  defp judge_status({:error, :timeout}, _transport), do: :silent
  defp judge_status({:error, _reason}, _transport), do: :closed
  defp judge_status(_foreign, _transport), do: :not_a_node

  # Without this node's certificate, the probe would learn nothing from a TLS handshake. So it
  # stops here, and the only other node that it can recognise is this one.
  defp judge_tls(facts) do
    if Distribution.own_listener?({facts.address, facts.port}),
      do: {:other_node, %{facts | answered_as: Atom.to_string(node())}},
      else: {:ok, facts}
  end

  defp judge_challenge(
         {:ok, <<?N, flags::64, _::64, size::16, name::binary-size(size), _::binary>>},
         node,
         facts
       ) do
    facts = %{facts | answered_as: name, published?: has?(flags, @published)}

    cond do
      name != Atom.to_string(node) -> {:other_node, facts}
      not has?(expand_digest(flags), Otp.handshake_flags().mandatory) -> {:old_release, facts}
      true -> {:ok, facts}
    end
  end

  defp judge_challenge({:error, :timeout}, _node, facts), do: {:silent, facts}

  # The other side has already accepted the probe's name, as an Erlang node does. If it closes the
  # connection now, that doesn't prove that a real attempt would fail.
  defp judge_challenge({:error, _closed}, _node, facts), do: {:ok, facts}
  defp judge_challenge(_foreign, _node, facts), do: {:not_a_node, facts}

  defp expand_digest(flags), do: if(has?(flags, @digest_25), do: flags ||| @flags_25, else: flags)

  defp has?(flags, wanted), do: (flags &&& wanted) == wanted
end
