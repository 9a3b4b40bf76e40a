defmodule NativeGossip.Diagnosis.Probe.Verdict do
  @moduledoc false
  # Finds the cause that a probe reports. It first checks this node, which costs no packet, and
  # then takes the `Steps` of a dial. If one of those fails, that is the *obstacle*. The verdict
  # weighs it against what Erlang has said about its own attempts.

  alias NativeGossip.Diagnosis.{Causes, Witness}
  alias NativeGossip.Diagnosis.Probe.{Dialling, Steps}
  alias NativeGossip.Otp
  alias NativeGossip.Output.Findings.Table
  alias NativeGossip.Topology.{Cookie, Directory, Entry}
  alias NativeGossip.Util.{Address, NodeName}

  @typedoc "The code of a finding, and the facts that `NativeGossip.Probe.Result` describes."
  @type t :: {cause :: atom, facts :: map}

  # In ms. How long the reason for a connection's end is still used. The core calls a peer
  # unstable for up to this long after that end.
  @ending_ms 360_000

  # In ms. While two nodes can't reach each other, `global` cuts connections more often than this.
  # So an older loss between two nodes can't be the cause of today's cuts.
  @pair_ms 60_000

  @wrong_host Table.tagged(:wrong_host)

  @doc "Probes a node. `options` are those of `NativeGossip.Probe.run/2`, as a map."
  @spec find(node, facts :: map, options :: map) :: t
  def find(node, facts, options) do
    with {:ok, dialling} <- read_settings(facts, options.outside),
         {:ok, facts} <- split_name(node, dialling, facts),
         {:ok, facts} <- check_names(node, dialling, options, facts) do
      {obstacle, facts} = Steps.walk(node, dialling, facts)
      {proven, said} = testimony(node, options)
      pair = pair(proven, node)
      facts = %{facts | pair: pair, unheard: Enum.filter(pair || [], &unheard?/1)}

      cond do
        outweighs_obstacle?(proven, dialling) ->
          {proven, %{facts | said: said, reason: said}}

        obstacle == :ok ->
          {conclusion(proven, options.connect, said), %{facts | said: said, reason: said}}

        # Erlang's attempt got past this obstacle, so the obstacle is newer, and Erlang's reason
        # is left out.
        proven != nil ->
          suspect_name(obstacle, facts)

        true ->
          suspect_name(obstacle, %{facts | said: said})
      end
    end
  end

  @doc "Finds out why a connection keeps ending, only by the reasons that Erlang has given."
  @spec without_steps(node, facts :: map) :: t
  def without_steps(node, facts) do
    {cause, said} = testimony(node, %{connect: :disconnected})
    {cause, %{facts | said: said, pair: pair(cause, node)}}
  end

  @doc """
  Whether the heartbeats come from another address than the node's name resolves to. IPv6
  heartbeats come from a link-local address. No name resolves to that, so the difference proves
  nothing there.
  """
  @spec heard_elsewhere?(%{:heard_from => term, :address => term, optional(term) => term}) ::
          boolean
  def heard_elsewhere?(%{heard_from: heard_from, address: address}),
    do: heard_from not in [nil, address] and not Address.link_local?(heard_from)

  defp pair(:kept_apart, node), do: Witness.pair_apart(node, @pair_ms)
  defp pair(_cause, _node), do: nil

  defp unheard?(node) do
    node != node() and Enum.all?(Directory.all(), &(Entry.sources(&1, "#{node}") == []))
  end

  ## This node

  defp read_settings(facts, overrides) do
    case Dialling.read(facts.timeout_ms, overrides) do
      {:ok, dialling} -> {:ok, dialling}
      {:error, :timeout} -> {:net_kernel_busy, facts}
      {:error, reason} -> {:probe_failed, %{facts | reason: reason}}
    end
  end

  defp split_name(node, dialling, facts) do
    case NodeName.split(node) do
      {name, host} ->
        {:ok, %{facts | ours: dialling.ours, domain: dialling.domain, name: name, host: host}}

      :error ->
        {:invalid_name, facts}
    end
  end

  defp check_names(node, dialling, options, facts) do
    # A node that is disconnected again and again is connected in between, so being connected
    # doesn't end its probe.
    keeps_ending? = options.connect == :disconnected or options.disconnected_by != nil

    cond do
      dialling.ours == nil -> {:not_alive, facts}
      dialling.ours == node -> {:own_name, facts}
      node in dialling.connected and not keeps_ending? -> {:connected, facts}
      Cookie.withheld_by_all?(node) -> {:cookie_generated, facts}
      not NodeName.fits?(dialling.domain, facts.host) -> {:name_form, facts}
      dialling.allowed != [] and node not in dialling.allowed -> {:not_allowed_here, facts}
      true -> {:ok, %{facts | connected?: node in Node.list(:connected) and not keeps_ending?}}
    end
  end

  ## Conclusions

  # The cause that Erlang has proved, if any, and its own words. `global` also steps in when a
  # node simply stops, so its log line only counts for a connection that keeps ending.
  defp testimony(_node, %{disconnected_by: :global}), do: {:kept_apart, nil}

  defp testimony(node, %{connect: :disconnected}) do
    ending = Causes.get(node, :ending, @ending_ms)

    cond do
      ending == :net_tick_timeout -> {:unstable, ending}
      Causes.get(node, :global) -> {:kept_apart, nil}
      ending in [nil, :disconnect] -> {:disconnected, ending}
      true -> {:unstable, ending}
    end
  end

  defp testimony(node, _options), do: Causes.last_attempt(node)

  # Whether the cause that Erlang has proved counts for more than what the probe found. It does if
  # a real attempt doesn't take the probe's steps: a `connect` that crashes takes none, and an
  # unknown carrier may take others.
  defp outweighs_obstacle?(nil, _dialling), do: false
  defp outweighs_obstacle?(:connect_crashed, _dialling), do: true

  defp outweighs_obstacle?(_proven, %Dialling{carrier: {_family, transport}}) do
    transport == :other
  end

  # The cause if the probe met no obstacle.
  defp conclusion(proven, _attempts, _said) when proven != nil, do: proven
  defp conclusion(nil, :untried, _said), do: :reachable

  defp conclusion(nil, :failed, said) do
    if Otp.setup_failure(said) == :timeout, do: :timed_out, else: :unknown
  end

  # Blames the node's name if it resolves to another address than the heartbeats come from. A host
  # may have several addresses, so that only counts if the node wasn't found there.
  defp suspect_name(cause, %{address: address, heard_from: heard_from} = facts)
       when cause in @wrong_host do
    cond do
      not heard_elsewhere?(facts) -> {cause, facts}
      Address.local?(address) and Address.local?(heard_from) -> {cause, facts}
      Address.loopback?(address) -> {:name_loopback, %{facts | obstacle: cause}}
      true -> {:name_elsewhere, %{facts | obstacle: cause}}
    end
  end

  defp suspect_name(cause, facts), do: {cause, facts}
end
