defmodule NativeGossip.Diagnosis.Steps do
  @moduledoc false
  # Takes the steps that Erlang takes to reach a node: its address, its port, and the start of the handshake.
  # Each step returns `:ok` or its *obstacle*, which is the code of a finding, with the facts of the probe so far.
  # A *walk* takes the steps in order, and stops at the first obstacle.

  alias NativeGossip.Diagnosis.{Dialling, Evidence, Handshake, PortLookup}
  alias NativeGossip.Options.Address
  alias NativeGossip.Topology.{Deadline, Dialler, Directory, Distribution, Route}

  # In ms. For the question whether a name has an address of the other family.
  @second_lookup_timeout 1_000

  @listed_addresses 8

  @spec walk(node, Dialling.t(), facts :: map) :: {atom, map}
  def walk(node, %Dialling{carrier: {family, _transport}} = dialling, facts) do
    resolver = if Directory.resolving() != [], do: dialling.epmd
    facts = %{facts | family: family, proto_dist: Distribution.proto_dist(), resolver: resolver}
    target = %Dialler{name: ~c"#{facts.name}", host: ~c"#{facts.host}", family: family}
    place = if dialling.heard, do: dialling.heard, else: place(target, resolver)

    case candidates(target, place) do
      [] -> walk_by_name(node, dialling, facts, target, place)
      candidates -> walk_each(node, dialling, facts, candidates)
    end
  end

  defp walk_from_address(node, dialling, %{address: address} = facts) do
    facts = %{facts | routed_on: Evidence.route(address), on_link?: Address.on_link?(address)}

    case PortLookup.run(dialling, facts) do
      {:ok, facts} -> Handshake.run(node, dialling, facts)
      obstacle -> obstacle
    end
  end

  ## A node that `resolve` has addresses for

  # What the node's heartbeats say about its addresses and its port. A dial only uses that with our epmd module.
  defp place(target, NativeGossip.Epmd) do
    case Dialler.heard(target) do
      {_entry, place} -> place
      nil -> nil
    end
  end

  defp place(_target, _another_resolver), do: nil

  defp candidates(_target, nil), do: []

  defp candidates(target, place) do
    named = Dialler.named_address(target)
    by_erlang = if named, do: [{named, :epmd}], else: []
    Enum.uniq(Route.candidates(named, place, target.family) ++ by_erlang)
  end

  defp walk_each(node, dialling, facts, candidates) do
    facts = %{facts | addresses: Enum.uniq(for {address, _port} <- candidates, do: address)}

    walks =
      candidates
      |> Task.async_stream(&walk_from_address(node, dialling, put_candidate(facts, &1)),
        max_concurrency: length(candidates),
        timeout: :infinity
      )
      |> take_until_success()

    tried =
      for {cause, facts} <- walks, do: {{facts.address, facts.port || facts.epmd_port}, cause}

    {cause, facts} = Enum.min_by(walks, &rank/1)
    {cause, %{facts | tried: Enum.uniq(tried)}}
  end

  defp put_candidate(facts, {address, :epmd}), do: %{facts | address: address}
  defp put_candidate(facts, {address, port}), do: %{facts | address: address, port: port}

  defp take_until_success(stream) do
    Enum.reduce_while(stream, [], fn
      {:ok, {:ok, _facts} = success}, walks -> {:halt, walks ++ [success]}
      {:ok, obstacle}, walks -> {:cont, walks ++ [obstacle]}
    end)
  end

  # One candidate that works is enough. Otherwise, the obstacle that counts is where the heartbeats come from.
  defp rank({:ok, _facts}), do: 0
  defp rank({_obstacle, %{address: address, heard_from: address}}), do: 1
  defp rank(_elsewhere), do: 2

  ## Any other node

  defp walk_by_name(node, dialling, facts, target, place) do
    case Deadline.within(facts.timeout_ms, fn -> look_up(target, dialling.epmd, place) end) do
      {:ok, addresses} ->
        walk_from_address(node, dialling, put_addresses(facts, List.wrap(addresses)))

      {:ok, address, port, _version} ->
        walk_from_address(node, dialling, put_addresses(%{facts | port: port}, [address]))

      {:error, reason} ->
        unresolved(%{facts | reason: reason}, place)

      other ->
        {:name_unresolved, %{facts | reason: other}}
    end
  end

  # A node with a place only gets here if it has no candidates. `NativeGossip.Epmd` would find none either, so this asks
  # the resolver directly.
  defp look_up(target, module, place) do
    _ = Code.ensure_loaded(module)

    if place == nil and module != :erl_epmd and function_exported?(module, :address_please, 3) do
      module.address_please(target.name, target.host, target.family)
    else
      :inet.getaddrs(target.host, target.family)
    end
  end

  defp put_addresses(facts, [first | _] = addresses) do
    %{facts | address: first, addresses: Enum.take(addresses, @listed_addresses)}
  end

  defp unresolved(facts, place) do
    cond do
      proves_other_family?(place) -> {:family, facts}
      signed_from_link_local?(place) -> {:family, %{facts | link_local_only?: true}}
      resolves_in_other_family?(facts) -> {:family, facts}
      true -> {:name_unresolved, facts}
    end
  end

  # An address of the carrier's family would have been a candidate. There was none, so any address is of the other family.
  defp proves_other_family?(place), do: place != nil and place.addresses != []

  # Only signed heartbeats name a port.
  defp signed_from_link_local?(%{source: source, port: port}) when source != nil and port != 0 do
    Address.link_local?(source)
  end

  defp signed_from_link_local?(_unheard_or_unsigned), do: false

  defp resolves_in_other_family?(%{host: host, family: family}) do
    lookup = fn -> :inet.getaddr(~c"#{host}", Address.other_family(family)) end
    match?({:ok, _address}, Deadline.within(@second_lookup_timeout, lookup))
  end
end
