defmodule NativeGossip.Options.Child do
  @moduledoc false
  # Turns the options of the child `NativeGossip` into a topology of libcluster, without its strategy.

  alias NativeGossip.Options.{Address, Type}

  # Without a secret, these would reach other hosts or stop the start.
  @need_secret ~w(multicast_if multicast_addr if_addr broadcast_only broadcast_fallback)a ++
                 ~w(seeds authentication seal resolve)a

  @spec topology(keyword) :: {atom, keyword}
  def topology(options) do
    if not Keyword.keyword?(options),
      do: raise(ArgumentError, "options of NativeGossip: expected a keyword list")

    {topology, options} = Keyword.pop(options, :topology, :lan)
    {of_libcluster, config} = Keyword.split(options, [:connect, :disconnect, :list_nodes])
    config = Keyword.put_new(complete(config, config[:secret]), :warn_unnamed, false)
    {topology, [config: config] ++ of_libcluster}
  end

  # Only the label keeps two projects on one machine apart.
  defp complete(config, nil) do
    label =
      for {:ok, application} <- [:application.get_application()], do: {:cluster, "#{application}"}

    # The module's own key isn't an option. It tells the strategy to warn.
    mark = if forgotten?(config), do: [{__MODULE__, :secret_forgotten}], else: []
    defaults = [secret: nil, multicast_if: "127.0.0.1"] ++ label ++ mark
    Keyword.merge(defaults, Keyword.drop(config, @need_secret))
  end

  defp complete(config, _secret) do
    # An environment variable that isn't set gives nil.
    config = List.delete(config, {:multicast_if, nil})
    Keyword.merge([authentication: :required, resolve: true] ++ network(config), config)
  end

  # Whether a child without a secret was probably meant to reach other hosts.
  defp forgotten?(config) do
    release? = System.get_env("RELEASE_NAME") != nil or :code.get_mode() == :embedded
    seeds? = Type.clean({:list, :seed, 1}, config[:seeds]) not in [nil, []]
    required? = Type.clean({:one_of, [:required]}, config[:authentication]) == :required
    interfaces = List.wrap(Type.clean({:list, :interface, 1}, config[:multicast_if]))
    meant? = interfaces != [] and Enum.all?(interfaces, &loopback?/1)
    (release? or seeds? or required?) and not meant?
  end

  defp loopback?(interface),
    do: interface in ["lo", "lo0"] or match?({:ok, {127, _, _, _}}, Address.parse(interface))

  defp network(config) do
    group = Type.clean(:address, config[:multicast_addr])
    broadcast? = match?({:ok, {first, _, _, _}} when first not in 224..239, Address.parse(group))

    # A group of its own keeps a cluster apart from others, and a TTL of 0 keeps it on its host.
    fallback? = group == nil and config[:multicast_ttl] not in [0, "0"]

    if broadcast? or Type.clean({:one_of, [true]}, config[:broadcast_only]) == true,
      do: [],
      else: [multicast_if: :all, broadcast_fallback: fallback?, warn_interfaces: false]
  end
end
