defmodule NativeGossip.Output.Findings.Table do
  @moduledoc false
  # The table of all findings. Each row has a code, a level, tags, a sentence about what was seen,
  # and the advice that applies if nothing is known about the node's setup. `Template` fills in
  # the names in braces.
  #
  # A sentence only names a cause if there is proof of it. Findings of the same level are reported
  # in the order of these rows, which puts causes before their effects.
  #
  # A tag lists the findings that some rule treats alike:
  #
  # | tag | the finding | so that |
  # |---|---|---|
  # | `:foreign` | is about packets that may come from another cluster | its event waits while the node starts, and the doctor may only note it |
  # | `:unreadable` | is one of those, whose sender has another secret or another strategy | it is an info if the node has peers |
  # | `:own_multicast` | says that this host's multicast fails | `alone` names the interface, and the doctor lets the fallback excuse it |
  # | `:seeds_excuse` | says that this host's multicast fails, or that its route stops it | it is `expected` on a node that can rely on seeds |
  # | `:no_interface` | says that this host has no interface for the group | its advice considers the other IP family |
  # | `:deaf` | says that heartbeats don't arrive | a duplicate of the topology that hears them gives the status instead |
  # | `:lone` | says that no heartbeats arrive at all | it is one likely cause with those about seeds, and a doctor that answers doesn't report it |
  # | `:unmet` | says that two nodes haven't met, which only a map shows | the map can blame a flag such as `connect_all false` |
  # | `:name`, `:epmd`, `:no_way` | says that a dial fails at the name, at epmd, or on the network | they share rows of `Advice` |
  # | `:wrong_host` | is what a probe also finds if a name leads to the wrong host | the probe can blame the name |
  # | `:ending` | is about a connection that keeps ending | its sentence says "no lasting connection" |
  # | `:vague` | only says that a connection fails, and not why | the map drops it if another node knows why |
  # | `:own_fault` | names a peer, but is a fault of the node that reports it | the map blames that node |
  # | `:seeds` | says that seeds are missing or can't be reached | it always counts as a likely cause of missing nodes |
  # | `:isolates` | is advice about an option, but may explain a lone node | the map of a lone node never omits it |
  # | `:optional` | is only advice if it is an info | it then doesn't fail the doctor |
  # | `:needs_config` | also appears in a healthy cluster if the doctor lacks the nodes' config | the doctor then says `config_unknown` instead |
  # | `:last` | may be the effect of any other finding | it is listed after them |

  import NativeGossip.Output.Findings.Caveats

  @same_kind "If the nodes belong together, give them the same kind of name: " <>
               "--sname app, or --name app@ADDRESS. #{left_out()}. #{keep_apart()}"

  @same_carrier "If it belongs to this cluster, start both nodes with -proto_dist inet_tls, " <>
                  "or neither. #{left_out()}. #{keep_apart()}"

  @by_dns "Give {host} its right address in the DNS or in /etc/hosts, or give all nodes a " <>
            "secret and resolve: true. #{in_rounds()}"

  @host [
    {:not_alive, :warning, [],
     "this node has no name, so it sends no heartbeats and can't connect",
     "Start it with --sname or --name"},
    {:socket, :warning, [], "can't use the UDP socket {address} ({step}): {text}",
     "Check the options port and if_addr"},
    {:scan, :warning, [], "can't look up this host's {step}: {text}",
     "If the node runs in a sandbox, allow netlink sockets"},
    {:interface_missing, :warning, [], "can't join {group} on {wanted}: {text}",
     "Correct the option multicast_if, or check that the interface has a link and an address"},
    {:route_refused, :warning, [:optional, :seeds_excuse],
     "this host's route to {group} refuses it (unreachable, prohibit or blackhole)",
     "If the cluster is on a LAN, name that interface in the option multicast_if. " <>
       "Otherwise check the VPN that should have the route"},
    {:route_unusable, :warning, [:optional, :seeds_excuse],
     "this host's route to {group} leads to {interface}, which is down or can't send heartbeats",
     "Check that interface or its VPN. " <>
       "If the cluster is on another one, name that in the option multicast_if"},
    {:no_interface, :warning, [:no_interface],
     "can't join {group}: no interface with an address of that family is up",
     "Bring an interface up. A container may need the host's network"},
    {:loopback_only, :warning, [:no_interface],
     "only the loopback can join {group}, so nodes on other hosts aren't found",
     "Bring an interface up. A container may need the host's network"},
    {:join, :warning, [], "can't join {group} on {interface}: {text}",
     "Check the options multicast_addr and multicast_if"},
    {:join_limit, :warning, [],
     "can't join {group} on {missing} of {of} interfaces, including {some}: {text}",
     "List the interfaces you need in multicast_if. " <>
       "On Linux, you can raise net.ipv4.igmp_max_memberships"},
    {:send_by, :warning, [:optional, :own_multicast, :seeds_excuse],
     "can't send to {target} on {interface}: {text}",
     "Check this host's routes, and what its firewall lets out. #{tcp_first()}"},
    {:send_to, :warning, [], "can't send to {target}: {text}",
     "Check this host's routes, and what its firewall lets out. #{tcp_first()}"},
    {:no_echo, :warning, [:optional, :own_multicast, :seeds_excuse],
     "this host's own packets to {group} don't come back on {interface}",
     "Check this host's firewall. #{tcp_first()}"},
    {:no_multicast, :warning, [],
     "multicast is switched off on {interface}, and no other host is heard",
     "Switch it on, or choose another interface with multicast_if"}
  ]

  @packets [
    {:undecryptable, :warning, [:unreadable, :foreign],
     "packets from {source} can't be decrypted with this node's secret",
     "If the sender belongs to this cluster, give both nodes the same secret, in which " <>
       "quotes and whitespace count. #{left_out()}"},
    {:unsealed, :warning, [:unreadable, :foreign],
     "heartbeats from {source} are plain, but this node has a secret",
     "If the sender belongs to this cluster, give it this node's secret. #{in_rounds()}"},
    {:signature, :warning, [:unreadable, :foreign],
     "the signature of heartbeats from {source} doesn't match this node's secret",
     "If the sender belongs to this cluster, give both nodes the same secret. #{left_out()}"},
    {:malformed, :warning, [:unreadable, :foreign, :needs_config],
     "packets from {source} aren't heartbeats that this node can read",
     "If the sender belongs to this cluster, it probably has a secret: " <>
       "give this node the same one. Otherwise another program may use the port"},
    {:authenticated_gossip, :warning, [:unreadable, :foreign],
     "packets from {source} are those of libcluster's AuthenticatedGossip, which this node " <>
       "can't read",
     "If the sender belongs to this cluster, run both strategies until all nodes have this " <>
       "one. The steps are under \"From AuthenticatedGossip\" in the manual"},
    {:unsigned, :warning, [:needs_config],
     "heartbeats from {source} aren't signed, but this node expects a signature",
     "If the sender belongs to this cluster, give it NativeGossip.Strategy and this node's " <>
       "secret. While this cluster has stock nodes, set authentication: :compatible here"},
    {:name_shared, :warning, [], "two nodes use the name {node}", "Rename one of them"},
    {:twin, :warning, [], "another node at {source} uses this node's name", "Rename one of them"},
    {:clock, :warning, [],
     "the heartbeats of {node} are stamped {off_ms} {direction} this node's clock",
     "Check the clocks of both hosts (NTP)"},
    {:stale, :warning, [],
     "heartbeats from {source} are stamped more than a minute off this node's clock",
     "Check the clocks of both hosts (NTP)"},
    {:replayed, :warning, [], "heartbeats from {source} were received before",
     "Check whether the network delays and duplicates packets, or whether that host replays " <>
       "them"},
    {:name, :warning, [], "heartbeats from {source} contain an invalid node name",
     "Check the sender. A stock node without a name sends nonode@nohost"},
    {:cluster, :info, [:foreign, :needs_config],
     "heartbeats from {source} have another cluster label than this node, which has {cluster}",
     "If the sender belongs to this cluster, give both nodes the same cluster option, or " <>
       "none. #{left_out()}"},
    {:filtered, :info, [:foreign],
     "heartbeats from {source} have a node name that doesn't match the option allow ({allow})",
     "If the sender belongs to this cluster, add a pattern for it"},
    {:over_limit, :info, [],
     "packets from {source} are too long, or bring too many new node names",
     "If the names are real, raise max_peers"}
  ]

  # What a probe finds, in the order of its steps.
  @connection [
    {:invalid_name, :warning, [], "that isn't a node name",
     "Node names look like app@10.0.0.5 or app@host"},
    {:own_name, :warning, [], "it has the same name as this node", "Rename one of them"},
    {:cookie_generated, :warning, [],
     "this node doesn't dial {node}, because that name may lead to a host that could crack " <>
       "the cookie that Erlang has generated",
     "#{add_secret()}. Or pass a cookie of your own with --cookie. #{splits()}"},
    {:name_form, :warning, [], "this node uses {domain}, and {host} isn't such a name",
     @same_kind},
    {:not_allowed_here, :warning, [], "it isn't on this node's :net_kernel.allow/1 list",
     "If it belongs to this cluster, pass it to :net_kernel.allow/1 on this node. " <>
       "#{keep_apart()}"},
    {:net_kernel_busy, :warning, [], "this node's net_kernel didn't answer within {timeout_ms}",
     ~S|A slow DNS can block net_kernel (see "Older releases of OTP" in the manual), so time | <>
       "`getent hosts HOST` for all nodes. #{overload()}"},
    {:connect_crashed, :warning, [],
     "the topology's connect or list_nodes function crashed: {reason}",
     "Correct the option, or leave it out to use the default"},
    {:name_unresolved, :warning, [:name], "this host can't resolve {host}: {reason}", @by_dns},
    {:family, :warning, [],
     "this node dials over {family}, and {host} has no such address that it can use",
     "If it belongs to this cluster, start all nodes with -proto_dist inet6_{transport}. " <>
       "#{splits()}. #{keep_apart()}"},
    {:name_loopback, :warning, [:name],
     "its heartbeats come from {heard_from}, but its name leads to the loopback, and {obstacle}",
     @by_dns},
    {:name_elsewhere, :warning, [:no_way, :name],
     "its heartbeats come from {heard_from}, but its name leads to {address}, and {obstacle}",
     @by_dns},
    {:host_unreachable, :warning, [:wrong_host, :no_way, :epmd],
     "a TCP connection to {address} fails: {reason}",
     "Check that the host is up, then the route and the firewalls"},
    {:epmd_refused, :warning, [:wrong_host, :no_way, :epmd],
     "epmd's port {epmd} refuses connections",
     "Run `epmd -names` on that host. If epmd answers there, check the firewalls"},
    {:epmd_filtered, :warning, [:wrong_host, :no_way, :epmd],
     "epmd's port {epmd} didn't answer within {timeout_ms}",
     "Check that the host is up, then open this TCP port in the firewalls, for the " <>
       "cluster's network"},
    {:epmd_silent, :warning, [:epmd],
     "epmd at {epmd} accepted the connection, but didn't answer within {timeout_ms}",
     "Run `epmd -names` on that host. If it hangs too, restart epmd: " <>
       "nodes register again by themselves"},
    {:epmd_foreign, :warning, [:epmd], "{epmd} answers, but not like epmd",
     "Find out which program listens there, and whether that node has another ERL_EPMD_PORT " <>
       "than the rest"},
    {:epmd_module, :warning, [],
     "{epmd_module}, which replaces epmd here, doesn't know the node's port: {reason}",
     "Check what that module knows about the node"},
    {:name_unregistered, :warning, [:wrong_host, :epmd],
     "epmd at {epmd} doesn't know {name} (it knows {registered})",
     "Check that the node still runs, and that it uses this epmd rather than a container's"},
    {:port_refused, :warning, [:wrong_host],
     "its distribution port {endpoint} refuses connections",
     "Check the firewalls, and that the node listens on this address " <>
       "(inet_dist_use_interface). #{same_number()}"},
    {:port_filtered, :warning, [:no_way],
     "its distribution port {endpoint} didn't answer within {timeout_ms}",
     "Open this TCP port in the firewalls, for the cluster's network. " <>
       "If it is open, check that the node isn't suspended"},
    {:silent, :warning, [],
     "{endpoint} accepted the connection, but didn't answer within {timeout_ms}",
     "Check whether the node is suspended (`ps` shows state T). #{overload()}"},
    {:closed, :warning, [], "{endpoint} closed the connection at the start of the handshake",
     "Read the other node's log. #{overload()}"},
    {:tls_there, :warning, [], "it uses TLS, and this node doesn't", @same_carrier},
    {:tls_here, :warning, [], "this node uses TLS, and the other one doesn't", @same_carrier},
    {:tls_both, :warning, [], "the TLS handshake failed: {reason}",
     "If it belongs to this cluster, compare the PEM files or certificates of both nodes, " <>
       "then their clocks. #{keep_apart()}"},
    {:not_a_node, :warning, [], "{endpoint} answers, but not like an Erlang node",
     "Find out which program listens there. It may have taken the port after the node stopped"},
    {:other_node, :warning, [:wrong_host], "the node at {endpoint} is {answered_as}",
     "Check where the host name leads. Each container needs its own address or port"},
    {:old_release, :warning, [], "its Erlang/OTP release is too old for this node",
     "Upgrade it: OTP 26 and later only connect to OTP 24 and later"},
    {:not_allowed, :warning, [], "it refuses this node",
     "If it belongs to this cluster and already calls :net_kernel.allow/1, add this node " <>
       "there: a first call would shut out all others. " <>
       "If it has no such call, this node's OTP is too old for it. #{keep_apart()}"},
    {:cookie, :warning, [], "the nodes have different cookies",
     "Give both nodes the same cookie only if they belong to one cluster (quotes and " <>
       "whitespace count). #{left_out()}. #{keep_apart()}"},
    {:kept_apart, :warning, [:vague, :ending],
     "`global` cuts connections because of {pair}: " <>
       "one of them keeps restarting, two nodes have one of these names, or the pair can't " <>
       "reach each other",
     "Read the status of both: one may crash, run twice, have another cookie, or be a console " <>
       "or another cluster's node without --hidden. Then check their addresses, the DNS, " <>
       "/etc/hosts and any VPN"},
    {:disconnected, :warning, [:ending],
     "this node keeps closing the connection, and `global` logged no reason",
     "Look for calls to Node.disconnect/1, for example in another libcluster strategy"},
    {:unstable, :warning, [:ending], "it keeps ending",
     "Check in its log and status whether the other node crashes, restarts or calls " <>
       "Node.disconnect/1. Otherwise check that all nodes have the same net_ticktime, and " <>
       "correct only those that differ"},
    {:timed_out, :warning, [],
     "Erlang gave up after {timeout_ms}, although {endpoint} answers a probe",
     "Check that the other node can connect back. #{overload()}"},
    {:unknown, :warning, [:vague],
     "the cause is unknown. The name, the address and the port {endpoint} are right",
     "Search the other node's log for \"Invalid challenge reply\" (the cookie) and " <>
       "\"disallowed node\""},
    {:probe_failed, :warning, [], "the probe itself failed: {reason}",
     "Please report this, unless the reason says what to do"},
    {:reachable, :info, [], "{node} answers at {endpoint}. The cookie wasn't tried",
     "If it belongs to this cluster, connect with Node.connect/1"},
    {:connected, :info, [], "{node} is connected", "Nothing to do"}
  ]

  @network [
    {:seeds_silent, :warning, [:lone, :deaf],
     "no other node is heard, and seeds don't answer, including {some}",
     "Check the address, then the provider's firewall. #{tcp_first()}. " <>
       "A seed with another secret or label is silent too"},
    {:no_answer, :warning, [], "{node} didn't answer within {timeout_ms}",
     "Check whether it is suspended, overloaded or cut off"},
    {:failed, :warning, [], "{node} couldn't report its peers: {reason}", "Read its log"},
    {:name_forms, :warning, [],
     "some nodes have long names ({long}), others short ones ({short})", @same_kind},
    {:not_connected, :warning, [:vague],
     "unable to connect to {node}, although its heartbeats arrive",
     "If this lasts, NativeGossip.Doctor.run/0 looks for the cause. #{overload()}"},
    {:hears_nobody, :warning, [], "{node} doesn't hear any other node",
     "Check its firewall. #{tcp_first()}"},
    {:heard_by_nobody, :warning, [], "no other node hears {node}",
     "Check its multicast_if, and what its firewall lets out. #{tcp_first()}"},
    {:one_way, :warning, [], "{node} doesn't hear {others}, although the other direction works",
     "Check the receiver's firewall. #{tcp_first()}"},
    {:not_heard, :warning, [:unmet], "{node} doesn't hear {others}, although other nodes do",
     "Check the receiver's firewall. #{tcp_first()}"},
    {:apart, :warning, [:unmet], "no heartbeats pass between {node} and {others}",
     "Compare their options, then test the path with a doctor on both hosts (options answer " <>
       "and to)"},
    {:lossy, :warning, [], "{missing} of {of} packets from {sender} were lost",
     "Look for a bad cable, a full queue or weak Wi-Fi"},
    {:multicast_lost, :warning, [:optional],
     "{host} receives unicast, but not packets sent to {target}",
     "Set the option seeds. If the network should forward multicast, check the switch (IGMP " <>
       "snooping needs a querier)"},
    {:unicast_lost, :warning, [], "{host} receives packets sent to {target}, but not unicast",
     "Nothing to do, since only seeds need unicast"},
    {:to_unanswered, :warning, [], "no doctor answers at {host}: {reason}",
     "Run one there with answer: true (in Mix, --answer). " <>
       "If one is running, check the firewalls. #{tcp_first()}"},
    {:fell_silent, :warning, [:deaf], "{node} is connected, but its heartbeats have stopped",
     "Check that the node isn't frozen or cut off. " <>
       "If it answers, check the switch (IGMP snooping needs a querier)"},
    {:callback_slow, :warning, [:own_fault],
     "the topology's connect or list_nodes function still runs for {node}, and all other " <>
       "attempts to connect wait for it",
     "Nothing to do if it needs that long, as to copy tables. If it hangs, restart this node, " <>
       "and give the function a timeout"},
    {:global_stuck, :warning, [],
     "`global` keeps waiting for {node}, so nodes lack each other's names, and a singleton " <>
       "may run twice",
     "#{overload()}. Raise +P on a node near its process limit, and restart one where a " <>
       "function hangs while it resolves a name conflict. As a last resort, restart either " <>
       "node: `global` can hang if an application disconnects a new peer"},
    {:mnesia_apart, :warning, [],
     "{node} is connected and in this node's Mnesia schema, but Mnesia doesn't run on both " <>
       "together",
     "Their copies of a table may differ, and a restart can lose rows or hide the " <>
       "difference. Back up each node before any restart, " <>
       "then read \"Recovery from Communication Failure\" in Mnesia's User's Guide"},
    {:not_asked, :warning, [:unmet],
     "{asker} isn't connected to {others}, although other nodes see them",
     "Draw the map from one of those nodes too"},
    {:fault, :warning, [], "{text}", "Read that node's log"},
    {:hidden, :info, [], "{node} is a hidden node, so Node.list/0 doesn't show it",
     "If that isn't intended, start it without -hidden"},
    {:stock_or_none, :info, [], "{node} doesn't have native_gossip, so its peers are unknown",
     "Nothing to do if it runs the stock strategy"},
    {:no_topology, :info, [], "{node} doesn't run this topology ({reason})",
     "If it should, compare the topology names, and check the setting enabled"},
    {:gone, :info, [], "{others} went away{since}", "Nothing to do if that was planned"},
    {:config_unknown, :warning, [],
     "the doctor doesn't know the nodes' config, and can't judge them without it",
     "Run NativeGossip.Doctor.run() on a node, as with `bin/my_app rpc`. " <>
       "Or pass the options of the child, as in " <>
       ~S|--child 'cluster: "my_app", secret: System.get_env("GOSSIP_SECRET")'|},
    {:alone, :info, [:needs_config, :lone, :deaf, :last], "no other node is heard",
     "#{another_runs()}. #{multicast_dropped()}"},
    {:start_held, :warning, [:last],
     "Await holds up this node's start: it waits for {awaited}, and is connected to {connected}",
     "Unless another finding names the cause, check that the missing nodes run"}
  ]

  @seeds [
    {:seeds, :warning, [:seeds], "can't reach {failing} of {of} seeds, including {some}: {text}",
     "Check the addresses, and that those hosts are up, then the routes and the firewalls. " <>
       "#{tcp_first()}"},
    {:seed_unresolved, :warning, [:seeds], "can't resolve the seed {name}: {reason}",
     "If it is a service, check that it lists running nodes. " <>
       "Otherwise check its spelling and the DNS"},
    {:seeds_cut, :warning, [],
     "the seeds have more than {max} addresses, and the rest get no heartbeats",
     "List fewer hosts, or a broadcast address"}
  ]

  @options [
    {:unknown_option, :warning, [:isolates], "the option {option} is unknown, and has no effect",
     "Remove it"},
    {:repeated_option, :warning, [],
     "the option {option} is given more than once, and the first value counts",
     "Remove the others"},
    {:misplaced_option, :warning, [:isolates],
     "the option {option} is outside the topology's config, so libcluster ignores it",
     "Move it into config: [...]. #{in_rounds()}"},
    {:bound_to_one_address, :warning, [:isolates],
     "the socket is bound to {address}, so it receives no multicast or broadcasts",
     "Remove if_addr, and choose the interface with multicast_if"},
    {:broadcast_to_group, :warning, [:isolates],
     "broadcast_only is set, but {group} is a multicast group",
     "Set multicast_addr to the network's broadcast address"},
    {:unused_interfaces, :warning, [], "multicast_if has no effect with broadcast_only",
     "Remove it: the broadcast address determines the interface"},
    {:same_topology, :warning, [],
     "topology {other} on this node has the same group, port and secret", "Remove one of them"},
    {:topology_twice, :warning, [],
     "topology {other} runs twice with different options, so this node accepts the " <>
       "heartbeats of both",
     "Keep one of them, such as the child NativeGossip or the topology in libcluster's " <>
       "config. If you need both, give them different names"},
    {:any_network_off, :warning, [],
     "topology {other} has resolve: true, so resolve: :any_network has no effect on this node",
     "If the nodes must stay in a VPN, replace :any_network with true. " <>
       "Otherwise set :any_network on {other} too"},
    {:local_only, :warning, [:isolates, :optional],
     "there is no secret, so no nodes on other hosts or in other containers are found",
     "Give all nodes the same secret, and restart those on one host together. If the " <>
       "cluster will never leave this host, multicast_if: \"127.0.0.1\" ends this warning, " <>
       "but keeps other hosts out even with a secret, unless they are seeds"},
    {:no_seeds, :info, [:isolates, :seeds],
     "this node runs on Kubernetes without seeds, so it may only find the pods on its own host",
     "Set the option seeds to the name of a headless service"},
    {:no_introductions, :info, [],
     "with {flag}, Erlang doesn't connect the nodes that only hear a common seed",
     "Unless the seeds lead to all hosts, list them all"},
    {:secret_nil, :warning, [:isolates], "secret is nil, so heartbeats are plain",
     "Read it in config/runtime.exs with System.fetch_env!/1, or remove the option if you " <>
       "want plain heartbeats. #{in_rounds()}"},
    {:secret_padded, :warning, [:isolates],
     "a secret starts or ends with whitespace, which counts as part of it",
     "Check whether the other nodes have that whitespace too. If they don't, trim it here. " <>
       "If they do, leave it, because trimming changes the secret and splits the cluster"},
    {:secret_several_lines, :warning, [:isolates], "a secret has several lines",
     "Check that its variable or file doesn't contain other output of a command. #{in_rounds()}"},
    {:secret_documented, :warning, [],
     "a secret comes from a published example, or is the text of a shell command or variable",
     "Use the output of `openssl rand -hex 32`. #{in_rounds()}"},
    {:secret_short, :warning, [],
     "a secret is shorter than 16 bytes, so it can be guessed offline",
     "Use the output of `openssl rand -hex 32`. #{in_rounds()}"},
    {:cookie_unexpanded, :warning, [],
     "the cookie is the text of a shell command or variable, so anyone can guess it",
     "An env file doesn't run commands, so put the output in RELEASE_COOKIE instead. " <>
       "#{splits()}"},
    {:cookie_weak, :warning, [],
     "the cookie looks generated by Erlang, which makes it easy to crack",
     "Pass your own cookie with --cookie, such as the output of `openssl rand -hex 32`. " <>
       "#{splits()}"}
  ]

  @type group :: :host | :packets | :connection | :network | :config | :options
  @type tag :: atom
  @type row :: {code :: atom, :info | :warning, [tag], seen :: String.t(), fix :: String.t()}

  # The specs would otherwise have to repeat every code.
  @dialyzer :no_underspecs

  @spec rows(group | :all) :: [row]
  def rows(:host), do: @host
  def rows(:packets), do: @packets
  def rows(:connection), do: @connection
  def rows(:network), do: @network
  def rows(:config), do: @seeds ++ @options
  def rows(:options), do: @options
  def rows(:all), do: @host ++ @packets ++ @connection ++ @network ++ rows(:config)

  @spec codes(group | :all) :: [atom]
  def codes(group), do: Enum.map(rows(group), &elem(&1, 0))

  @doc "The codes with a tag. Raises if there are none, which catches a misspelt tag."
  @spec tagged(tag) :: [atom, ...]
  def tagged(tag), do: [_ | _] = for({code, _, tags, _, _} <- rows(:all), tag in tags, do: code)

  @spec level(code :: atom) :: :info | :warning
  def level(code), do: elem(row(code), 1)

  @spec seen(code :: atom) :: String.t()
  def seen(code), do: elem(row(code), 3)

  @doc """
  The general advice for a code, with its names in braces not yet filled in. `Advice` replaces it
  with more specific advice for some facts and setups.
  """
  @spec fix(code :: atom) :: String.t()
  def fix(code), do: elem(row(code), 4)

  defp row(code), do: List.keyfind!(rows(:all), code, 0)

  @spec markdown(group | :all) :: String.t()
  def markdown(group) do
    lines =
      for {code, level, _tags, seen, fix} <- rows(group) do
        "| `#{code}` | #{level} | #{quote_names(seen)} | #{quote_names(fix)} |\n"
      end

    "| code | level | what was seen | what to do |\n|---|---|---|---|\n#{lines}"
  end

  defp quote_names(template), do: String.replace(template, ~r/({\w+})+/, "`\\0`")
end
