defmodule NativeGossip.Diagnosis.Steps do
  @moduledoc false
  # The steps that Erlang takes to reach a node: its address, its port, and the start of the handshake.

  import Bitwise

  import NativeGossip.Topology.Deadline, only: [within: 2]

  alias NativeGossip.Diagnosis.Evidence
  alias NativeGossip.Options.Address
  alias NativeGossip.Topology.{Dialler, Directory, Distribution, Route}

  # With this node's own name, the other side would end a connection that it has to this node. It makes an atom of the
  # name, so this one never changes.
  @name "native_gossip_probe"

  # With the first flag, OTP 25 and later say that they have all of the second (dist.hrl).
  @digest_25 0x4000000
  @flags_25 0x1070F94

  # Only the first two are followed by a challenge. The others are about the name of the probe, so this node may hear
  # another one.
  @statuses ["sok", "sok_simultaneous", "snok", "snot_allowed", "salive"]

  @doc "Returns the first obstacle, or `:ok`, and the facts of the probe so far."
  @spec walk(node, here :: map, facts :: map) :: {atom, map}
  def walk(node, %{carrier: {family, _}} = here, facts) do
    resolver = if Directory.resolving() != [], do: here.epmd
    facts = %{facts | family: family, proto_dist: Distribution.proto_dist(), resolver: resolver}

    target = %Dialler{name: ~c"#{facts.name}", host: ~c"#{facts.host}", family: family}

    # A doctor outside the cluster has heard the node by itself.
    place = here[:heard] || place(target, resolver)

    case candidates(target, place) do
      [] -> with {:ok, facts} <- find_address(here, facts, place), do: walk_to(node, here, facts)
      candidates -> walk_each(node, here, facts, candidates)
    end
  end

  # Where `resolve` may dial the node.
  defp candidates(_target, nil), do: []

  defp candidates(target, place) do
    named = Dialler.named_address(target)
    by_erlang = if named, do: [{named, :epmd}], else: []
    Enum.uniq(Route.candidates(named, place, target.family) ++ by_erlang)
  end

  defp place(target, NativeGossip.Epmd) do
    case Dialler.heard(target) do
      {_entry, place} -> place
      nil -> nil
    end
  end

  defp place(_target, _another_resolver), do: nil

  # One candidate that works is enough. Otherwise, the obstacle that counts is where the heartbeats come from.
  defp walk_each(node, here, facts, candidates) do
    places = for {ip, port} <- candidates, do: {ip, if(port != :epmd, do: port)}
    facts = %{facts | addresses: Enum.uniq(for {ip, _port} <- places, do: ip)}
    walk = fn {address, port} -> walk_to(node, here, %{facts | address: address, port: port}) end

    results =
      places
      |> Task.async_stream(walk, max_concurrency: length(places), timeout: :infinity)
      |> Enum.reduce_while([], fn {:ok, {cause, _facts} = result}, results ->
        {if(cause == :ok, do: :halt, else: :cont), results ++ [result]}
      end)

    tried =
      for {cause, it} <- results, uniq: true, do: {{it.address, it.port || it.epmd_port}, cause}

    {cause, facts} =
      Enum.min_by(results, fn {cause, it} -> {cause != :ok, it.address != facts.heard_from} end)

    {cause, %{facts | tried: tried}}
  end

  defp walk_to(node, here, facts) do
    facts = %{
      facts
      | routed_on: Evidence.route(facts.address),
        on_link?: Address.on_link?(facts.address)
    }

    with {:ok, facts} <- find_port(here, facts),
         do: shake_hands(node, here, facts)
  end

  defp find_address(%{carrier: {family, _}} = here, facts, place) do
    _ = Code.ensure_loaded(here.epmd)

    module =
      if place == nil and function_exported?(here.epmd, :address_please, 3),
        do: here.epmd,
        else: :erl_epmd

    case within(facts.timeout_ms, fn ->
           look_up(module, ~c"#{facts.name}", ~c"#{facts.host}", family)
         end) do
      {:ok, addresses} -> {:ok, found(facts, List.wrap(addresses))}
      {:ok, address, port, _version} -> {:ok, found(%{facts | port: port}, [address])}
      {:error, reason} -> unresolved(%{facts | reason: reason}, place)
      other -> {:name_unresolved, %{facts | reason: other}}
    end
  end

  defp look_up(:erl_epmd, _name, host, family), do: :inet.getaddrs(host, family)
  defp look_up(module, name, host, family), do: module.address_please(name, host, family)

  defp found(facts, addresses),
    do: %{facts | address: hd(addresses), addresses: Enum.take(addresses, 8)}

  # The node has proved addresses, but none of the carrier's family.
  defp unresolved(facts, %{addresses: [_ | _]}), do: {:family, facts}

  defp unresolved(facts, place) do
    other_family = Address.other_family(facts.family)

    cond do
      signed_from_link_local?(place) ->
        {:family, %{facts | link_local_only?: true}}

      match?({:ok, _}, within(1_000, fn -> :inet.getaddr(~c"#{facts.host}", other_family) end)) ->
        {:family, facts}

      true ->
        {:name_unresolved, facts}
    end
  end

  # Only signed heartbeats name a port.
  defp signed_from_link_local?(%{source: source, port: port}) when source != nil and port != 0,
    do: Address.link_local?(source)

  defp signed_from_link_local?(_unheard_or_unsigned), do: false

  defp find_port(_here, %{port: port} = facts) when port != nil, do: {:ok, facts}

  defp find_port(%{epmd: module} = here, facts) when module in [:erl_epmd, NativeGossip.Epmd] do
    # From -erl_epmd_port or, since OTP 27.2, the configuration of kernel
    case :erl_epmd.listen_port_please(~c"#{facts.name}", ~c"#{facts.host}") do
      {:ok, 0} -> ask_epmd(%{facts | epmd_port: here.epmd_port})
      {:ok, port} -> {:ok, %{facts | port: port, fixed_port?: true}}
    end
  end

  defp find_port(%{epmd: module}, facts) do
    case within(facts.timeout_ms, fn -> module.port_please(~c"#{facts.name}", facts.address) end) do
      {:port, port, _version} -> {:ok, %{facts | port: port}}
      {:error, reason} -> {:epmd_module, %{facts | epmd_module: module, reason: reason}}
      other -> {:epmd_module, %{facts | epmd_module: module, reason: other}}
    end
  end

  defp ask_epmd(%{name: name} = facts) do
    case epmd("z" <> name, facts) do
      {:ok, <<?w, 0, port::16, _::64, ^name::binary-size(byte_size(name)), _::binary>>}
      when port > 0 ->
        {:ok, %{facts | port: port}}

      {:ok, <<?w, error, _::binary>>} when error > 0 ->
        {:name_unregistered, %{facts | registered: registered(epmd("n", facts))}}

      {:ok, _} ->
        {:epmd_foreign, facts}

      {:error, :timeout} ->
        {:epmd_silent, facts}

      {:refused, reason} ->
        refused(reason, :epmd_refused, :epmd_filtered, facts)
    end
  end

  defp registered({:ok, <<_port::32, lines::binary>>}),
    do: ~r/^name (.+) at port/m |> Regex.scan(lines) |> Enum.take(8) |> Enum.map(&List.last/1)

  defp registered(_), do: []

  # Epmd closes the connection after its answer.
  defp epmd(question, facts) do
    with {:ok, socket} <- connect(facts, facts.epmd_port, &:gen_tcp.connect/4) do
      _ = :gen_tcp.send(socket, [<<byte_size(question)::16>>, question])
      read(socket, now() + facts.timeout_ms, "")
    end
  end

  defp read(socket, deadline, answer) do
    case :gen_tcp.recv(socket, 0, max(deadline - now(), 0)) do
      {:ok, data} when byte_size(answer) < 16_384 -> read(socket, deadline, answer <> data)
      {:error, :timeout} -> {:error, :timeout}
      _ -> {:ok, answer}
    end
  end

  defp now, do: System.monotonic_time(:millisecond)

  defp shake_hands(node, %{carrier: {_, carrier}} = here, facts) do
    with {:ok, socket} <- connect(facts, facts.port, &Distribution.connect/4) do
      case {greet(socket, here.ours, facts.timeout_ms), carrier} do
        {:tls, :tcp} ->
          {:tls_there, facts}

        # Without this node's certificate, the probe learns nothing from a TLS handshake.
        {:tls, _} ->
          {:ok, facts}

        {{:ok, status}, :tls} when status in @statuses ->
          {:tls_here, facts}

        {{:ok, "sok" <> _}, _} ->
          read_challenge(socket, node, facts)

        {{:ok, "s" <> word = status}, _} when status in @statuses ->
          {:ok, %{facts | status: word}}

        {{:error, :timeout}, _} ->
          {:silent, facts}

        {{:error, _}, _} ->
          {:closed, facts}

        _ ->
          {:not_a_node, facts}
      end
    else
      {:refused, reason} -> refused(reason, :port_refused, :port_filtered, facts)
    end
  end

  defp greet(socket, ours, timeout) do
    {:erts_dflags, flags, _, _, _, _} = :erts_internal.get_dflags()
    name = "#{@name}@#{"#{ours}" |> String.split("@") |> List.last()}"
    hello = <<?N, flags::64, 0::32, byte_size(name)::16, name::binary>>
    _ = :gen_tcp.send(socket, [<<byte_size(hello)::16>>, hello])
    receive_packet(socket, timeout)
  end

  defp receive_packet(socket, timeout) do
    case :gen_tcp.recv(socket, 2, timeout) do
      # A TLS alert
      {:ok, <<21, 3>>} -> :tls
      {:ok, <<size::16>>} when size in 1..1_100 -> :gen_tcp.recv(socket, size, timeout)
      {:ok, _} -> :foreign
      error -> error
    end
  end

  defp read_challenge(socket, node, facts) do
    case receive_packet(socket, facts.timeout_ms) do
      {:ok, <<?N, flags::64, _::64, size::16, name::binary-size(size), _::binary>>} ->
        {:erts_dflags, _, mandatory, _, _, _} = :erts_internal.get_dflags()
        flags = if (flags &&& @digest_25) != 0, do: flags ||| @flags_25, else: flags
        facts = %{facts | answered_as: name, published?: (flags &&& 1) == 1}

        cond do
          name != Atom.to_string(node) -> {:other_node, facts}
          (mandatory &&& bnot(flags)) != 0 -> {:old_release, facts}
          true -> {:ok, facts}
        end

      {:error, :timeout} ->
        {:silent, facts}

      {:error, _closed} ->
        {:ok, facts}

      _ ->
        {:not_a_node, facts}
    end
  end

  defp connect(%{address: address, timeout_ms: timeout}, port, connect) do
    family = if tuple_size(address) == 4, do: :inet, else: :inet6
    options = [family, :binary, active: false, send_timeout: timeout]

    with {:error, reason} <- connect.(address, port, options, timeout),
         do: {:refused, reason}
  catch
    # This is how :gen_tcp reports EINVAL, for example from a blackhole route.
    :exit, :badarg -> {:refused, :einval}
  end

  defp refused(:econnrefused, refused, _unanswered, facts), do: {refused, facts}
  defp refused(:timeout, _refused, unanswered, facts), do: {unanswered, facts}
  defp refused(:etimedout, _refused, unanswered, facts), do: {unanswered, facts}
  defp refused(reason, _, _, facts), do: {:host_unreachable, %{facts | reason: reason}}
end
