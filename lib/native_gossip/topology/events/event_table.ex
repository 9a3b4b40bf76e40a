defmodule NativeGossip.Topology.Events.EventTable do
  @moduledoc false
  # The one table of telemetry events. `Event` emits them, and the docs of
  # `NativeGossip.Telemetry` are generated from it.
  #
  # | key | meaning |
  # |---|---|
  # | `telemetry` | the event's name, without `:native_gossip` |
  # | `level` | the usual level of its log line. `Diagnosis.Rules.EventRules` has the exceptions |
  # | `meaning` | when it is emitted |
  # | `thinned` | how it is thinned out if it keeps recurring. Without this key, it is exact |
  # | `fields`, `optional` | the fields that it always has, and those that it may have |
  #
  # A field is `{name, type, meaning}`, and its type is the text of a typespec.

  @address ":inet.ip_address()"
  @endpoint "{:inet.ip_address(), :inet.port_number()}"
  @interface "%{name: String.t(), index: non_neg_integer, address: :inet.ip_address()}"

  @node_atom {:node_atom, "node", "the same as an atom, to compare with `Node.list/0`"}

  # The `node` of an event from the Rust core is a string, and that of one from Elixir is an atom.
  @dialled [{:node, "String.t()", "the peer's name"}, @node_atom]
  @connected [{:node, "node", "the other node"}, @node_atom]
  @heard [
    {:node, "String.t()", "the name in the heartbeats"},
    {:node_atom, "node | nil", "the same as an atom, or nil if that atom doesn't exist yet"}
  ]

  @logged {:logged, "boolean", "false if the log leaves this event out"}
  @form {:heartbeat_form, ":sealed | :signed | :plain", "how this node sends its heartbeats"}
  @off_ms {:off_ms, "integer", "how far the node's clock is ahead of ours"}
  @in_tests {:expected, "true", "the node runs `mix test` without a name, so this is an info"}
  @own_name {:node, "node", "the result of `node/0`"}
  @seed {:name, "String.t()", "the seed's host name"}

  @arrival [
    {:source, @endpoint, "where the packet came from"},
    {:interface, "String.t() | nil", "the interface that it arrived on, if the OS says"}
  ]

  @membership [
    {:group, @address, "the multicast group"},
    {:interface, @interface, "the interface"}
  ]

  @remote {:address, @address,
           "the other end of the connection, if the peer's heartbeats come from elsewhere"}

  @reason {:reason, "atom",
           "`:left` after a goodbye, which a node sends in a deploy, but also if its " <>
             "application crashes. Otherwise `:connection_closed`, as when its VM is killed, " <>
             "`:net_tick_timeout`, `:down_after` or `:new_address`. With a custom " <>
             "`connect` or `list_nodes`, also `:silent` if its heartbeats stopped"}

  @fault {:fault, "atom", "the code of a `NativeGossip.Finding`"}

  @of_faults [
    {:step, "atom", "the system call that failed"},
    {:address, @endpoint, "the address to bind"},
    {:group, @address, "the multicast group"},
    {:interface, @interface, "the interface that has the fault"},
    {:wanted, "{:name, String.t()} | {:address, #{@address}}", "an entry of `multicast_if`"},
    {:reason, ":down | :no_such_address | :no_such_name", "why that entry can't be used"},
    {:target, @endpoint, "where the heartbeat was sent"},
    {:failing, "pos_integer", "how many seeds fail"},
    {:missing, "pos_integer", "how many interfaces aren't joined"},
    {:of, "pos_integer", "how many seeds or interfaces there are"},
    {:some, "list", "the first few seeds or interfaces that fail"},
    {:code, "integer | nil", "the error number of the OS"},
    {:text, "String.t()", "the error message of the OS"}
  ]

  @if_lasting "if the state keeps changing, a change is only reported once it has lasted"
  @less_often "if it keeps recurring, it is emitted less and less often"
  @by_budget "all events about clocks and names share a budget of 30, plus one every 10 minutes"

  @events [
    heartbeat_sent: [
      telemetry: [:heartbeat, :sent],
      level: :debug,
      meaning: "a heartbeat was sent (only with libcluster's `debug` flag)"
    ],
    heartbeat_received: [
      telemetry: [:heartbeat, :received],
      level: :debug,
      meaning: "a heartbeat arrived (only with libcluster's `debug` flag)",
      fields:
        @heard ++
          @arrival ++
          [
            {:taken, "non_neg_integer | nil", "heartbeats received so far, if the node signs"},
            {:lost, "non_neg_integer | nil", "heartbeats missed so far, if the node signs"}
          ]
    ],
    packets_refused: [
      telemetry: [:packets, :refused],
      level: :warning,
      meaning:
        "packets were refused, all for the same cause. One event covers the packets of up to " <>
          "five seconds, so sum `packets` rather than `count`",
      fields:
        [
          {:cause, "atom", "a refusal of `NativeGossip.counters/1`"},
          {:packets, "pos_integer", "the packets since the last event with this cause"}
        ] ++ @arrival ++ [@logged],
      optional: [
        {:alone, "boolean", "whether this node has no peer"},
        {:names_used_up, "boolean", "whether it accepts no more new names without a signature"},
        @form,
        {:cluster, "String.t() | nil", "this node's label, if the cause is `:cluster`"},
        {:allow, "[String.t()]", "this node's patterns, if the cause is `:filtered`"},
        {:excludes_self, "boolean", "whether those don't even match this node's own name"},
        @in_tests
      ]
    ],
    group_joined: [
      telemetry: [:group, :joined],
      level: :info,
      meaning: "the group was joined on an interface",
      thinned: @if_lasting,
      fields: @membership ++ [@form]
    ],
    broadcast_chosen: [
      telemetry: [:broadcast, :chosen],
      level: :info,
      meaning: "the topology started with `broadcast_only`",
      fields: [{:target, @endpoint, "where heartbeats are sent"}, @form]
    ],
    group_left: [
      telemetry: [:group, :left],
      level: :info,
      meaning: "the group was left because an interface went away or changed",
      thinned: @if_lasting,
      fields: @membership
    ],
    peers_silent: [
      telemetry: [:group, :peers_silent],
      level: :info,
      meaning: "connected nodes fell silent on an interface, so the group was rejoined",
      thinned: @less_often,
      fields: @membership
    ],
    peer_connected: [
      telemetry: [:peer, :connected],
      level: :info,
      meaning:
        "a connection to a peer began. A node that dialled first becomes a peer with its " <>
          "first heartbeat, and so do the nodes that are connected when the topology starts",
      fields: @dialled ++ [@logged],
      optional: [@remote]
    ],
    peer_disconnected: [
      telemetry: [:peer, :disconnected],
      level: :info,
      meaning: "the connection to a peer ended",
      fields: @dialled ++ [@reason, @logged],
      optional: [
        {:heartbeats_arrive, "boolean", "if ticks timed out, whether the peer was still heard"},
        @remote,
        {:lost_address, @address, "this end of the connection, if this host has lost it"}
      ]
    ],
    peer_still_disconnected: [
      telemetry: [:peer, :still_disconnected],
      level: :info,
      meaning:
        "the log left out the end of a connection, and the peer hasn't come back. This event " <>
          "only gives the log its line, so don't count it as another loss",
      thinned: @less_often,
      fields: @dialled ++ [@reason]
    ],
    peer_unreachable: [
      telemetry: [:peer, :unreachable],
      level: :warning,
      meaning:
        "attempts to connect to a peer began to fail. There is no further event until the " <>
          "peer has been connected. The first failure after a lost connection doesn't count, " <>
          "since the peer may simply have stopped",
      fields: @dialled ++ [@logged],
      optional: [{:probing, "boolean", "whether a probe will look for the cause"}]
    ],
    peer_still_unreachable: [
      telemetry: [:peer, :still_unreachable],
      level: :warning,
      meaning:
        "the log left out that a peer is unreachable, and attempts still fail. This event " <>
          "only gives the log its line, so don't count it as another outage",
      thinned: @less_often,
      fields: @dialled,
      optional: [{:probing, "boolean", "whether a probe will look for the cause"}]
    ],
    connect_failed: [
      telemetry: [:connect, :failed],
      level: :warning,
      meaning: "a probe found out why connecting fails, or the cause changed",
      thinned: @less_often,
      fields:
        @connected ++
          [
            {:cause, "atom", "the code of a `NativeGossip.Finding`"},
            {:probe, "NativeGossip.Probe.Result.t()", "what the probe found"}
          ]
    ],
    global_repaired: [
      telemetry: [:global, :repaired],
      level: :warning,
      meaning:
        "`global` had lost track of a connected node, so the two exchange their names again",
      fields: @connected,
      optional: [{:lock, "true", "instead, a lock was released that the node had left here"}]
    ],
    global_stuck: [
      telemetry: [:global, :stuck],
      level: :warning,
      meaning: "an exchange of `global`'s names has waited 20 s for a node",
      fields: @connected,
      optional: [{:silent, "boolean", "whether the node doesn't answer, and so holds up others"}]
    ],
    callback_slow: [
      telemetry: [:callback, :slow],
      level: :warning,
      meaning:
        "the topology's own `connect` or `list_nodes` has run for four times `net_setuptime`, " <>
          "by default 28 s",
      fields: @connected
    ],
    mnesia_apart: [
      telemetry: [:mnesia, :apart],
      level: :warning,
      meaning:
        "a connected node that shares this node's Mnesia schema hasn't run with its Mnesia " <>
          "for 40 s",
      fields: @connected
    ],
    clock_off: [
      telemetry: [:clock, :off],
      level: :warning,
      meaning: "a node's clock differs from ours, but its heartbeats proved to be new",
      thinned: @by_budget,
      fields: @heard ++ [@off_ms]
    ],
    unproven: [
      telemetry: [:clock, :unproven],
      level: :warning,
      meaning:
        "a heartbeat that may be a recording was accepted, because `authentication` is " <>
          "`:compatible`",
      thinned: @by_budget,
      fields: @heard ++ [@off_ms]
    ],
    clock_moved: [
      telemetry: [:clock, :moved],
      level: :warning,
      meaning: "a node's clock was set",
      thinned: @by_budget,
      fields: @heard ++ [{:by_ms, "integer", "how far it was set ahead"}, @off_ms]
    ],
    clock_stepped: [
      telemetry: [:clock, :stepped],
      level: :info,
      meaning: "this host's clock was set",
      thinned: @by_budget,
      fields: [{:by_ms, "integer", "how far it was set ahead"}]
    ],
    name_shared: [
      telemetry: [:name, :shared],
      level: :warning,
      meaning: "two nodes use the same name",
      thinned: @by_budget,
      fields: @heard
    ],
    twin_awaited: [
      telemetry: [:twin, :awaited],
      level: :warning,
      meaning: "this node connects to no peer while an older node has its name",
      thinned: @by_budget,
      fields: [{:source, @endpoint, "where the older node's heartbeats come from"}]
    ],
    fault_raised: [
      telemetry: [:fault, :raised],
      level: :warning,
      meaning: "the socket, an interface or a seed failed, and will be retried",
      thinned: @if_lasting,
      fields: [@fault],
      optional:
        [
          {:expected, "true", "multicast fails, but the node has seeds, so this is an info"},
          {:udp_port, ":inet.port_number()", "the option `port`"}
        ] ++ @of_faults
    ],
    fault_cleared: [
      telemetry: [:fault, :cleared],
      level: :info,
      meaning: "a fault is over",
      thinned: @if_lasting,
      fields: [@fault],
      optional: @of_faults
    ],
    node_unnamed: [
      telemetry: [:node, :unnamed],
      level: :warning,
      meaning: "this node still has no name 5 s after the start",
      fields: [@own_name],
      optional: [{:expected, "boolean", "whether it needs none, so that this is an info"}]
    ],
    node_stopped: [
      telemetry: [:node, :stopped],
      level: :warning,
      meaning: "this node lost its name, and has had none for 5 s",
      fields: [@own_name],
      optional: [@in_tests]
    ],
    node_named: [
      telemetry: [:node, :named],
      level: :info,
      meaning: "this node got a name after either warning",
      fields: [@own_name]
    ],
    node_alone: [
      telemetry: [:node, :alone],
      level: :info,
      meaning:
        "this node has heard no peer 15 s after the start, although it has a name, no seeds " <>
          "and no fault, and its options don't keep it on the loopback",
      fields: [
        {:broadcasts_refused, "boolean", "whether broadcasts arrived that its options refuse"},
        {:blocked, "list of strings", "the interfaces on which its own multicast fails"},
        {:unused, "list of strings", "the interfaces that may lead to a LAN, but aren't joined"},
        {:loopback_only, "boolean", "whether it has only joined on the loopback"}
      ]
    ],
    node_drained: [
      telemetry: [:node, :drained],
      level: :info,
      meaning: "`NativeGossip.drain/1` was called"
    ],
    cluster_awaited: [
      telemetry: [:cluster, :awaited],
      level: :warning,
      meaning: "`NativeGossip.Await` finished waiting",
      fields: [
        {:awaited, "non_neg_integer | [node]", "the option `:nodes`"},
        {:outcome, ":ok | :error", "whether those were connected in time"},
        {:connected, "[node]", "the nodes that are connected"},
        {:absent, "[node]", "the named nodes that aren't connected"},
        {:alive, "boolean", "whether this node has a name"},
        {:waited_ms, "non_neg_integer", "how long it waited"}
      ],
      optional: [
        {:heard, "non_neg_integer", "the nodes that were heard, if the topology runs"},
        {:on_timeout, ":continue | :fail", "the option of that name"},
        {:names_missing, "boolean", "whether only `global`'s names didn't come in time"}
      ]
    ],
    cluster_polled: [
      telemetry: [:cluster, :polled],
      level: :debug,
      meaning: "`NativeGossip.Telemetry.poll/0` counted the peers and warnings of a topology",
      fields: [
        {:connected_nodes, "non_neg_integer", "the length of `Node.list/0`"},
        {:connected_peers, "non_neg_integer", "the connected nodes that were ever heard"},
        {:unconnected_peers, "non_neg_integer",
         "the peers that are heard, but neither connected nor shutting down"},
        {:findings, "non_neg_integer", "the warnings in `NativeGossip.status/1`"}
      ]
    ],
    cookie_generated: [
      telemetry: [:cookie, :generated],
      level: :warning,
      meaning:
        "a peer that may be remote isn't dialled, because there is no secret, and Erlang " <>
          "generated the cookie",
      thinned: @less_often,
      fields: @dialled
    ],
    cookie_weak: [
      telemetry: [:cookie, :weak],
      level: :warning,
      meaning: "the cookie looks generated, and a forged heartbeat could get a digest of it",
      optional: [
        {:unexpanded, "true", "instead, the cookie is the text of a shell command or variable"}
      ]
    ],
    schedulers_crowded: [
      telemetry: [:schedulers, :crowded],
      level: :info,
      meaning: "there are too few dirty IO schedulers, so the topologies poll or take turns",
      fields: [
        {:loops, "pos_integer", "the number of topologies"},
        {:schedulers, "pos_integer", "the number of dirty IO schedulers"}
      ]
    ],
    seed_resolved: [
      telemetry: [:seed, :resolved],
      level: :info,
      meaning: "a seed's host name has new addresses, or resolves again",
      thinned: @less_often,
      fields: [@seed, {:addresses, "[#{@address}]", "what it resolves to"}]
    ],
    seed_unresolved: [
      telemetry: [:seed, :unresolved],
      level: :warning,
      meaning: "a seed's host name doesn't resolve",
      thinned: @less_often,
      fields: [@seed, {:reason, "term", "the resolver's error, such as `:nxdomain`"}],
      optional: [{:expected, "boolean", "true for the first 15 s, in which this is an info"}]
    ],
    seeds_cut: [
      telemetry: [:seeds, :cut],
      level: :warning,
      meaning: "the seeds have more than `max` addresses",
      thinned: "it is only emitted the first time",
      fields: [{:max, "pos_integer", "how many addresses get heartbeats"}]
    ],
    option_warning: [
      telemetry: [:option, :warning],
      level: :warning,
      meaning: "an option is valid, but probably a mistake",
      fields: [{:warning, "atom", "the code of a `NativeGossip.Finding`"}],
      optional: [
        {:address, @address, "the option `if_addr`"},
        {:expected, "boolean", "whether a missing secret is probably intended"},
        {:flag, "String.t()", "a flag of the VM"},
        {:group, @address, "the option `multicast_addr`"},
        {:other, "atom", "another topology on this node"},
        {:option, "atom", "a key of the config"},
        {:suggestion, "atom", "the option that it resembles, or nil"},
        {:holds_options, "boolean", "whether its value is a keyword list"}
      ]
    ]
  ]

  # All other fields are metadata.
  @measurements ~w(count packets off_ms by_ms loops schedulers failing missing of waited_ms)a ++
                  ~w(heard connected_nodes connected_peers unconnected_peers findings)a

  @type field :: {name :: atom, type :: String.t(), meaning :: String.t()}

  @type row :: %{
          telemetry: [atom, ...],
          level: :debug | :info | :warning,
          meaning: String.t(),
          thinned: String.t() | nil,
          fields: [field],
          optional: [field]
        }

  # The specs would otherwise have to repeat every name.
  @dialyzer :no_underspecs

  @spec names() :: [atom]
  def names, do: Keyword.keys(@events)

  @spec measurements() :: [atom]
  def measurements, do: @measurements

  @spec fetch!(name :: atom) :: row
  def fetch!(name) do
    row = Enum.into(Keyword.fetch!(@events, name), %{thinned: nil, fields: [], optional: []})
    %{row | telemetry: [:native_gossip | row.telemetry]}
  end
end
