defmodule NativeGossip.Options.Rules do
  @moduledoc false
  # Which options don't fit together, and which are valid but probably a mistake.

  alias NativeGossip.Options
  alias NativeGossip.Options.{Address, Child, Keys}

  # In bytes. Anyone who records a heartbeat can test guesses offline, and there is no key stretching: a secret needs
  # the 128 bits of 16 random bytes.
  @short_secret 16
  @documented ~w(somepassword choose-one choose-another old new)

  @typedoc "An option that doesn't fit the others, what was expected, and what was given."
  @type conflict :: {option :: atom, expected :: String.t(), given :: String.t()}

  @spec conflict(Options.t()) :: conflict | nil
  def conflict(options) do
    missing_secret(options) || wrong_target(options) ||
      Enum.find_value(addresses(options), &wrong_address(&1, options.multicast_addr))
  end

  defp missing_secret(%{secret: [], authentication: :required}),
    do: needs_secret(:authentication, ":required")

  defp missing_secret(%{secret: [], seal: false}), do: needs_secret(:seal, "false")
  defp missing_secret(%{secret: [], resolve: true}), do: needs_secret(:resolve, "true")
  defp missing_secret(_options), do: nil

  defp needs_secret(name, given),
    do: {name, "a secret as well: set option secret, or leave #{name} out", given}

  defp wrong_target(%{multicast_addr: target, broadcast_only: broadcast_only}) do
    expected = "an IPv4 address, or an IPv6 multicast address (ff00::/8) without broadcast_only"

    if broadcast_only and Address.family(target) == :inet6,
      do: {:multicast_addr, expected, text(target)}
  end

  # A topology has one socket, which speaks one family. Link-local addresses need a zone, for which an address has no
  # place; among the interfaces of this host they are unambiguous without it.
  defp wrong_address({name, address}, group) do
    cond do
      Address.family(address) != Address.family(group) ->
        {name, "an address of the same family as multicast_addr (#{text(group)})", text(address)}

      name != :multicast_if and Address.link_local?(address) ->
        {name, "an address that isn't link-local, as fe80::/10 needs a zone", text(address)}

      true ->
        nil
    end
  end

  defp addresses(options) do
    interfaces = for address <- List.wrap(options.multicast_if), do: {:multicast_if, address}
    seeds = for {host, _port} <- options.seeds, do: {:seeds, host}

    for {_name, address} = named <- [{:if_addr, options.if_addr}] ++ interfaces ++ seeds,
        is_tuple(address),
        do: named
  end

  @doc "Warnings about valid options. `config` is what the user gave."
  @spec warnings(Options.t(), config :: keyword, {family :: atom, name :: atom}) :: [
          {:option_warning, map}
        ]
  def warnings(options, config, os \\ :os.type()) do
    checks =
      secret_warnings(options, config) ++
        network_warnings(options) ++ bound(options, os) ++ kubernetes(options)

    warnings = for {warning, true} <- checks, do: warning
    of_keys = Keys.warnings(Keyword.delete(config, Child), Map.keys(Map.from_struct(options)))
    Enum.map(of_keys ++ warnings, &{:option_warning, &1})
  end

  defp local?(options),
    do: match?(%{multicast_if: [{127, _, _, _}], seeds: [], broadcast_only: false}, options)

  defp secret_warnings(%{secret: secrets} = options, config) do
    # System.get_env/1 returns nil if the variable isn't set.
    unset =
      if local?(options),
        do: %{warning: :local_only, expected: config[Child] == nil},
        else: %{warning: :secret_nil}

    # Random bytes may contain anything.
    texts = Enum.filter(secrets, &String.valid?/1)
    several_lines? = Enum.any?(texts, &(String.trim(&1) =~ "\n"))
    documented? = Enum.any?(texts, &(String.trim(&1) in @documented))
    short? = Enum.any?(secrets, &(byte_size(&1) < @short_secret))
    padded? = Enum.any?(texts, &(String.trim(&1) != &1))

    [
      {unset, Keyword.fetch(config, :secret) == {:ok, nil}},
      {%{warning: :secret_several_lines}, several_lines?},
      {%{warning: :secret_padded}, padded? and not several_lines?},
      {%{warning: :secret_documented}, documented?},
      {%{warning: :secret_short}, short? and not documented?}
    ]
  end

  defp network_warnings(%{broadcast_only: true, multicast_addr: target} = options) do
    [
      {%{warning: :broadcast_to_group, group: target}, Address.multicast?(target)},
      {%{warning: :unused_interfaces}, options.multicast_if != nil}
    ]
  end

  defp network_warnings(_options), do: []

  # Pods on one host find each other by multicast, so nothing else would show that the other hosts are missing.
  defp kubernetes(options) do
    in_pod? = System.get_env("KUBERNETES_SERVICE_HOST") != nil
    [{%{warning: :no_seeds}, in_pod? and options.seeds == [] and not local?(options)}]
  end

  # Only Windows delivers multicast and broadcasts to a socket that is bound to an address of the host.
  defp bound(%{if_addr: bound, multicast_addr: group}, {os, _}) do
    receives? = bound in [Address.unspecified(Address.family(group)), group]
    [{%{warning: :bound_to_one_address, address: bound}, os == :unix and not receives?}]
  end

  defp text(address), do: NativeGossip.Output.Words.address(address)
end
