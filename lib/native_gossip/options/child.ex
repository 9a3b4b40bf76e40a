defmodule NativeGossip.Options.Child do
  @moduledoc false
  # Turns the options of the child `NativeGossip` into a topology of libcluster, without its
  # strategy. The options aren't validated yet, so they may still be text.

  alias NativeGossip.Options.{Arguments, Release, Schema}
  alias NativeGossip.Util.Address

  # Without a secret, the child only looks for nodes on this host. It then drops these options,
  # because they would either reach other hosts or, lacking a secret, make the start fail.
  @ignored_without_secret [
    :multicast_if,
    :multicast_addr,
    :if_addr,
    :broadcast_only,
    :broadcast_fallback,
    :seeds,
    :authentication,
    :seal,
    :resolve
  ]

  @spec topology(keyword) :: {atom, keyword}
  def topology([%Cluster.Strategy.State{topology: topology}]) do
    raise ArgumentError,
          "topology #{inspect(topology)}: NativeGossip is a child for your supervisor. " <>
            "In a topology, write strategy: NativeGossip.Strategy"
  end

  def topology(options) do
    Arguments.keyword!(options, "NativeGossip")
    {topology, options} = Keyword.pop(options, :topology, :lan)
    {of_libcluster, given} = Keyword.split(options, [:connect, :disconnect, :list_nodes])
    Arguments.validate_callbacks!(of_libcluster, topology)
    config = if given[:secret] == nil, do: for_this_host(given), else: for_the_network(given)

    # By default, only a release that runs as a server, with a secret, warns if the node has no
    # name. Tests, Mix tasks and `eval` normally run without a name, and don't need one.
    needs_name? = given[:secret] != nil and Release.server?()
    {topology, [config: Keyword.put_new(config, :warn_unnamed, needs_name?)] ++ of_libcluster}
  end

  ## Without a secret

  defp for_this_host(given) do
    defaults = [secret: nil, multicast_if: "127.0.0.1"] ++ default_label() ++ warning_mark(given)
    Keyword.merge(defaults, Keyword.drop(given, @ignored_without_secret))
  end

  # Without a secret, only the option `cluster` keeps two projects on one machine apart. So it
  # defaults to the name of the calling application.
  defp default_label do
    case :application.get_application() do
      {:ok, application} -> [cluster: Atom.to_string(application)]
      :undefined -> []
    end
  end

  # Adds a marker to the config if the secret seems to have been forgotten. The marker isn't an
  # option. `Options.Checks` reads it, and reports the finding `local_only` as a warning instead
  # of an info.
  defp warning_mark(given) do
    names_loopback? = Address.only_loopback?(List.wrap(Schema.peek(given, :multicast_if)))

    if meant_for_the_network?(given) and not names_loopback? and not Release.eval?() do
      [{__MODULE__, :secret_forgotten}]
    else
      []
    end
  end

  defp meant_for_the_network?(given) do
    seeds? = Schema.peek(given, :seeds) != []
    Release.running?() or seeds? or Schema.peek(given, :authentication) == :required
  end

  ## With a secret

  defp for_the_network(given) do
    # A variable that is empty or isn't set must not override the default.
    given = Enum.reject(given, &unset_interface?/1)
    multicast = if broadcast?(given), do: [], else: multicast_defaults(given)
    Keyword.merge([authentication: :required, resolve: true] ++ multicast, given)
  end

  defp unset_interface?({:multicast_if, _value} = option),
    do: Schema.peek([option], :multicast_if) == nil

  defp unset_interface?(_option), do: false

  defp broadcast?(given) do
    only? = Schema.peek(given, :broadcast_only) == true

    case Address.parse(Schema.peek(given, :multicast_addr)) do
      {:ok, {_, _, _, _} = address} -> only? or not Address.multicast?(address)
      _ipv6_or_invalid -> only?
    end
  end

  defp multicast_defaults(given) do
    # Users choose their own multicast group to separate a cluster from others, and a TTL of 0 to
    # keep it on one host. Broadcasts would defeat both, so the fallback is off by default in
    # those cases.
    fallback? = given[:multicast_addr] == nil and Schema.peek(given, :multicast_ttl) != 0
    [multicast_if: :all, broadcast_fallback: fallback?, warn_interfaces: false]
  end
end
