defmodule NativeGossip.Topology.Event do
  @moduledoc false
  # The facts that a topology reports, as telemetry events. `NativeGossip.Events` describes them to users.

  alias NativeGossip.Native

  # Name, telemetry event, log level, fields, meaning.
  @table [
    {:heartbeat_sent, [:heartbeat, :sent], :debug, [],
     "a heartbeat was sent (only with libcluster's `debug` flag)"},
    {:heartbeat_received, [:heartbeat, :received], :debug, ~w(node source interface taken lost)a,
     "a heartbeat arrived (only with libcluster's `debug` flag)"},
    {:packets_refused, [:packets, :refused], :warning, ~w(cause packets source interface)a,
     "packets were refused, all for the same cause"},
    {:group_joined, [:group, :joined], :info, ~w(group interface heartbeat_form)a,
     "the group was joined on an interface"},
    {:broadcast_chosen, [:broadcast, :chosen], :info, ~w(target heartbeat_form)a,
     "the topology started with `broadcast_only`"},
    {:group_left, [:group, :left], :info, ~w(group interface)a,
     "the group was left because an interface went away or changed"},
    {:peers_silent, [:group, :peers_silent], :info, ~w(group interface)a,
     "connected nodes fell silent on an interface, so the group was rejoined"},
    {:peer_connected, [:peer, :connected], :info, [:node], "a node was connected"},
    {:peer_disconnected, [:peer, :disconnected], :info, ~w(node reason)a,
     "the connection to a node ended"},
    {:peer_unreachable, [:peer, :unreachable], :warning, [:node],
     "attempts to connect to a node began to fail"},
    {:connect_failed, [:connect, :failed], :warning, ~w(node probe)a,
     "a probe found out why connecting fails, or the cause changed"},
    {:global_repaired, [:global, :repaired], :warning, [:node],
     "`global` had lost track of a connected node, so the two exchange their names again. With `lock`, that node had left a lock here, which is released"},
    {:global_stuck, [:global, :stuck], :warning, [:node],
     "an exchange of `global`'s names has waited 20 s for a node"},
    {:mnesia_apart, [:mnesia, :apart], :warning, [:node],
     "a connected node that shares this node's Mnesia schema hasn't run with its Mnesia for 40 s"},
    {:clock_off, [:clock, :off], :warning, ~w(node off_ms)a,
     "a node's clock differs from ours, but its heartbeats proved to be new"},
    {:unproven, [:clock, :unproven], :warning, ~w(node off_ms)a,
     "a heartbeat that may be a recording was accepted, because `authentication` is `:compatible`"},
    {:clock_moved, [:clock, :moved], :warning, ~w(node by_ms off_ms)a, "a node's clock was set"},
    {:clock_stepped, [:clock, :stepped], :info, [:by_ms], "this host's clock was set"},
    {:name_shared, [:name, :shared], :warning, [:node], "two nodes use the same name"},
    {:twin_awaited, [:twin, :awaited], :warning, [:source],
     "this node connects to no peer while an older node has its name"},
    {:fault_raised, [:fault, :raised], :warning, [:fault],
     "the socket, an interface or a seed failed, and will be retried"},
    {:fault_cleared, [:fault, :cleared], :info, [:fault], "a fault is over"},
    {:node_unnamed, [:node, :unnamed], :warning, [:node],
     "this node still has no name 5 s after the start"},
    {:node_stopped, [:node, :stopped], :warning, [:node], "this node lost its name"},
    {:node_named, [:node, :named], :info, [:node], "this node got a name after either warning"},
    {:node_alone, [:node, :alone], :info, [:broadcasts_refused],
     "this node has heard no peer 15 s after the start, although it has a name, no seeds, and more than the loopback"},
    {:node_drained, [:node, :drained], :info, [], "`NativeGossip.drain/1` was called"},
    {:cluster_awaited, [:cluster, :awaited], :warning,
     ~w(awaited outcome connected absent alive waited_ms)a,
     "`NativeGossip.Await` finished waiting"},
    {:cluster_polled, [:cluster, :polled], :debug,
     ~w(connected_peers unconnected_peers findings)a,
     "`NativeGossip.Telemetry.poll/0` counted the peers and warnings of a topology"},
    {:cookie_weak, [:cookie, :weak], :warning, [],
     "Erlang generated the cookie, and unsigned heartbeats are accepted. With `unexpanded`, it is the text of a shell command or variable"},
    {:schedulers_crowded, [:schedulers, :crowded], :info, ~w(loops schedulers)a,
     "there are too few dirty IO schedulers, so the topologies poll or take turns"},
    {:seed_resolved, [:seed, :resolved], :info, ~w(name addresses)a,
     "a seed's host name has new addresses, or resolves again"},
    {:seed_unresolved, [:seed, :unresolved], :warning, ~w(name reason)a,
     "a seed's host name doesn't resolve"},
    {:seeds_cut, [:seeds, :cut], :warning, [:max], "the seeds have more than `max` addresses"},
    {:option_warning, [:option, :warning], :warning, [:warning],
     "an option is valid, but probably a mistake"}
  ]

  @of_faults ~w(step address group interface wanted reason target failing missing of some code text)a
  @optional [
    fault_raised: [:expected, :udp_port | @of_faults],
    fault_cleared: @of_faults,
    packets_refused: [:alone, :heartbeat_form, :cluster, :allow, :excludes_self],
    peer_connected: [:address],
    peer_unreachable: [:probing],
    peer_disconnected: [:heartbeats_arrive, :address, :lost_address],
    global_repaired: [:lock],
    cookie_weak: [:unexpanded],
    global_stuck: [:silent],
    seed_unresolved: [:expected],
    cluster_awaited: [:heard, :on_timeout, :names_missing],
    node_unnamed: [:expected],
    option_warning: [
      :address,
      :expected,
      :flag,
      :group,
      :other,
      :option,
      :suggestion,
      :holds_options
    ]
  ]

  # All other fields are metadata.
  @measurements ~w(count packets off_ms by_ms loops schedulers failing missing of waited_ms heard)a ++
                  ~w(connected_peers unconnected_peers findings)a

  @type name :: atom
  @type t :: {name, fields :: map}

  @type description :: %{
          telemetry: [atom, ...],
          level: :debug | :info | :warning,
          fields: [atom],
          optional_fields: [atom],
          meaning: String.t()
        }

  @spec emit(topology :: term, t) :: :ok
  def emit(topology, {name, fields}) do
    fields = Map.merge(fields, %{count: 1, topology: topology})
    {measurements, metadata} = Map.split(fields, @measurements)
    :telemetry.execute(describe(name).telemetry, measurements, metadata)
  end

  @doc "The event of a fault. A node that can rely on seeds doesn't need multicast, so those faults are marked `expected`."
  @spec fault(fields :: map, seeds_suffice? :: boolean) :: {:fault_raised, map}
  def fault(%{fault: code} = fields, true) when code in [:send_by, :no_echo] do
    {:fault_raised, Map.put(fields, :expected, true)}
  end

  def fault(fields, _seeds_suffice?), do: {:fault_raised, fields}

  @doc "The event of refused packets, with the option that has refused them."
  @spec refusal(fields :: map, options :: map) :: {:packets_refused, map}
  def refusal(%{cause: :cluster} = fields, %{cluster: label}) do
    {:packets_refused, Map.put(fields, :cluster, label)}
  end

  def refusal(%{cause: :filtered} = fields, %{allow: patterns}) do
    excludes_self? = Node.alive?() and not Enum.any?(patterns, &Native.matches?(&1, "#{node()}"))
    {:packets_refused, Map.merge(fields, %{allow: patterns, excludes_self: excludes_self?})}
  end

  def refusal(fields, _options), do: {:packets_refused, fields}

  @doc "How the packets of a cluster with another secret or strategy are refused. They only matter to a node that has no peers."
  @spec foreign_causes() :: [
          :undecryptable | :unsealed | :signature | :malformed | :authenticated_gossip,
          ...
        ]
  def foreign_causes,
    do: [:undecryptable, :unsealed, :signature, :malformed, :authenticated_gossip]

  @spec measurement?(field :: atom) :: boolean
  def measurement?(field), do: field in @measurements

  @spec names() :: [name]
  def names, do: Enum.map(@table, &elem(&1, 0))

  @spec describe(name) :: description
  def describe(name) do
    {^name, event, level, fields, meaning} = List.keyfind!(@table, name, 0)

    %{
      telemetry: [:native_gossip | event],
      level: level,
      fields: fields,
      optional_fields: Keyword.get(@optional, name, []),
      meaning: meaning
    }
  end

  @doc "All events as a table for the documentation."
  @spec markdown() :: String.t()
  def markdown do
    "| event | measurements | metadata | when |\n|---|---|---|---|\n" <>
      Enum.map_join(names(), &row(describe(&1)))
  end

  defp row(event) do
    {measurements, metadata} =
      Enum.split_with(event.fields ++ event.optional_fields, &measurement?/1)

    "| `#{inspect(event.telemetry)}` | #{cell(measurements, event)} | #{cell(metadata, event)} | #{event.meaning} |\n"
  end

  defp cell(fields, event) do
    Enum.map_join(fields, ", ", fn field ->
      if field in event.optional_fields, do: "`#{field}`?", else: "`#{field}`"
    end)
  end
end
