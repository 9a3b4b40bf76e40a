defmodule NativeGossip.Diagnosis.Advice do
  @moduledoc false
  # What to do about a finding. The advice in `Table` is general, so this replaces it where the facts or the OS say more.

  alias NativeGossip.Diagnosis.Table
  alias NativeGossip.Options.{Address, Release}
  alias NativeGossip.Output.Words

  @no_way [:host_unreachable, :epmd_refused, :epmd_filtered, :port_filtered, :name_elsewhere]

  @of_names [:name_unresolved, :name_loopback, :name_elsewhere]

  # The obstacles on the way to a node's port.
  @at_epmd [
    :host_unreachable,
    :epmd_refused,
    :epmd_filtered,
    :epmd_silent,
    :epmd_foreign,
    :name_unregistered
  ]

  @needs_flag "For the option resolve, this VM needs the flag -epmd_module Elixir.NativeGossip.Epmd. " <>
                "In a release, add it to rel/vm.args.eex. With Mix, also pass -pa _build/dev/lib/native_gossip/ebin"

  @shared_options [:port, :multicast_addr, :broadcast_only]

  # With these, other strategies and dns_cluster say where their peers are.
  @peer_options ~w(host hosts nodes seed_nodes peers query dns_query service service_name kubernetes_service_name kubernetes_selector)a

  @doc "The most specific advice that there is."
  @spec fix(code :: atom, facts :: map, os :: atom) :: String.t()
  def fix(code, facts, os) do
    advice = by_os(code, os, errno(facts)) || by_facts(code, facts)
    advice = if os == :nt, do: for_windows(advice, code, facts[:udp_port]), else: advice
    with_port(advice, facts[:udp_port])
  end

  defp with_port(advice, nil), do: advice
  defp with_port(advice, port), do: String.replace(advice, Table.udp_port(), &"#{&1} #{port}")

  # The firewall of Windows is on by default.
  defp for_windows(advice, :alone, port),
    do: "#{advice}. #{Table.firewall()}. #{windows_rules(port)}"

  defp for_windows(advice, code, port) when code in [:no_echo, :fell_silent] do
    String.replace(advice, Table.firewall(), &"#{&1}. #{windows_rules(port)}")
  end

  defp for_windows(advice, _code, _port), do: advice

  defp windows_rules(port) do
    "On Windows, run `New-NetFirewallRule -DisplayName native_gossip -Direction Inbound -Protocol TCP -LocalPort 9100-9110,4369 -Action Allow` " <>
      "with your ports, then the same with `-Protocol UDP -LocalPort #{port || "PORT"}`"
  end

  # Faults from Rust have the error's number, and those from Erlang its name.
  defp errno(%{code: number}) when number != nil, do: number
  defp errno(facts), do: facts[:posix]

  ## By what was seen

  defp by_facts(:unknown_option, %{option: :enabled}) do
    "To turn discovery off, use `config :native_gossip, enabled: false`"
  end

  defp by_facts(:unknown_option, %{option: :max_new_node_names}) do
    "Remove it. Here, the option max_peers limits new node names"
  end

  defp by_facts(:unknown_option, %{option: :max_clock_skew}) do
    "Remove it. It is unnecessary, because nodes meet even if their clocks differ"
  end

  defp by_facts(:unknown_option, %{option: :config}) do
    "Move the options in it up one level. #{Table.in_rounds()}"
  end

  defp by_facts(:unknown_option, %{option: :topologies}) do
    "Replace it with the options inside the topology's config, as in {NativeGossip, secret: secret}. #{Table.in_rounds()}"
  end

  defp by_facts(:unknown_option, %{suggestion: option}) when option in @shared_options do
    "Did you mean #{inspect(option)}? #{Table.splits()}"
  end

  defp by_facts(:unknown_option, %{suggestion: option}) when option != nil do
    "Did you mean #{inspect(option)}?"
  end

  defp by_facts(:unknown_option, %{option: option}) when option in @peer_options do
    "Replace it with seeds, which takes hosts and not node names, as in seeds: [\"10.0.0.6\"]. " <>
      "A DNS name or a headless service stands for all its addresses"
  end

  defp by_facts(:not_alive, _facts) do
    if Release.eval?(), do: Release.eval_advice(), else: Table.fix(:not_alive)
  end

  defp by_facts(:cluster, %{cluster: label}) do
    "This node has #{Words.label(label)}. #{Table.fix(:cluster)}"
  end

  defp by_facts(:filtered, %{allow: [_ | _] = patterns} = facts) do
    own_name = if facts[:excludes_self], do: ", which doesn't even match its own name, #{node()}"
    "This node allows #{Words.list(patterns, &inspect/1)}#{own_name}. #{Table.fix(:filtered)}"
  end

  defp by_facts(:local_only, %{expected: true}) do
    "Nothing to do if all nodes run on this machine, as in development. " <>
      "To find other hosts, all nodes need the same secret, and must not be limited to the loopback"
  end

  # A port means that epmd has answered, or wasn't asked.
  defp by_facts(code, %{resolver: :erl_epmd, port: nil} = facts) when code in @at_epmd do
    "#{@needs_flag}. Without the flag, epmd's port must be open. #{by_facts(code, %{facts | resolver: nil})}"
  end

  defp by_facts(code, %{host_family: :inet6}) when code in [:no_interface, :loopback_only] do
    "This host only has IPv6 addresses. Set an IPv6 group, as in multicast_addr: \"ff02::4747\", " <>
      "and start all nodes with -proto_dist inet6_tcp. #{Table.splits()}"
  end

  defp by_facts(:no_interface, %{host_family: :inet}) do
    "This host only has IPv4 addresses. Turn IPv6 on, or leave out the option multicast_addr. #{Table.splits()}"
  end

  defp by_facts(code, %{expected: true}) when code in [:send_by, :no_echo] do
    "Nothing to do if the seeds reach all nodes"
  end

  defp by_facts(:seed_unresolved, %{reason: :other_family}) do
    "Seeds must be of the same family as multicast_addr. For IPv6, set a group such as \"ff02::4747\". #{Table.splits()}"
  end

  defp by_facts(:seed_unresolved, %{expected: true}) do
    "A service may not list any node yet, so the name is tried again every second"
  end

  defp by_facts(:family, %{family: :inet6}) do
    "Give its host an IPv6 address that isn't link-local, or start all nodes without -proto_dist inet6_tcp. #{Table.splits()}"
  end

  defp by_facts(:family, %{link_local_only?: true}) do
    "Give its host an address that isn't link-local. For IPv6, start all nodes with -proto_dist inet6_tcp. #{Table.splits()}"
  end

  defp by_facts(code, %{family: :inet, ipv6?: true}) when code in @no_way do
    "Its heartbeats arrive over IPv6. If the hosts only reach each other that way, start all nodes with " <>
      "-proto_dist inet6_tcp. #{Table.splits()}. Otherwise check the IPv4 route and the firewalls"
  end

  defp by_facts(:host_unreachable, %{heard?: true, on_link?: true, reason: :ehostunreach}) do
    "Check its firewall, and whether it answers ARP (`ip neigh`). If the network drops broadcasts on the way to it, " <>
      "list all hosts in the option seeds"
  end

  defp by_facts(:host_unreachable, %{heard?: true}) do
    "Check the route, the firewalls and this node's inet_dist_connect_options"
  end

  defp by_facts(:epmd_filtered, %{heard?: true}) do
    "Check that the firewalls let TCP to this port through"
  end

  defp by_facts(:port_filtered, %{heard?: true}) do
    "Check that the firewalls let the port through. #{Table.pin_ports()}"
  end

  defp by_facts(:unstable, %{said: :net_tick_timeout}) do
    "Unless its host restarts or freezes, check that all nodes have the same net_ticktime, and correct only those that differ. " <>
      "Otherwise the path may drop large packets, since heartbeats pass: " <>
      "compare the MTUs along it"
  end

  defp by_facts(:gone, %{lost_ms: ms}) when ms != nil do
    "Check whether it crashed, was killed, or lost its network"
  end

  defp by_facts(:global_stuck, %{silent: true}) do
    "It doesn't answer. Check whether it is frozen or cut off. Erlang gives it up when its ticks time out. " <>
      "If it is short of CPU, give it more, or raise net_setuptime"
  end

  defp by_facts(:twin, %{waiting: true}) do
    "It is older, so this node waits until it is gone. Unless a deploy replaces it, rename one of them"
  end

  defp by_facts(:twin, %{loopback?: true}) do
    "A name that ends in @localhost or @127.0.0.1 is the same on all hosts. Give each node its host's name or address " <>
      "(RELEASE_NODE). If it has its default name, give the host's name a line of its own in /etc/hosts"
  end

  defp by_facts(:fell_silent, %{by_seeds?: true}) do
    "#{Table.shared_port()}. #{Table.fix(:fell_silent)}"
  end

  defp by_facts(:alone, %{local_only?: true}) do
    "Without a secret, this node only uses the loopback. Check that another one runs on this machine, with a name and the same port"
  end

  defp by_facts(:alone, %{loopback_only?: true}) do
    "This node only uses the loopback. To find other hosts, set multicast_if to :all or to the interface that leads to them. " <>
      "On this machine, check that another node runs with a name and the same port"
  end

  defp by_facts(:alone, %{broadcasts_refused?: true}) do
    "Broadcasts with this cluster's label were refused. If their sender belongs to this cluster, give this node " <>
      "the same multicast_addr and broadcast_fallback, and check that multicast_if has their network"
  end

  defp by_facts(code, %{resolver: :erl_epmd}) when code in @of_names, do: @needs_flag

  defp by_facts(code, %{resolver: NativeGossip.Epmd}) when code in @of_names do
    "Give the host its right address in the DNS or in /etc/hosts. The option resolve only helps if the node's own heartbeats " <>
      "arrive here, signed by this version. Behind NAT, their source has to be one of the seeds"
  end

  defp by_facts(:name_unresolved, %{resolver: module}) when module != nil do
    "For the option resolve, #{inspect(module)} has to delegate address_please/3 to NativeGossip.Epmd"
  end

  defp by_facts(code, %{heard_from: source})
       when code in [:name_unresolved, :name_elsewhere] and source != nil do
    if Address.local?(source) do
      "It runs on this host. If all nodes do, use localhost in their names, as in --sname a@localhost. " <>
        "Otherwise make this host's name resolve to its address, or set resolve: true with a secret. #{Table.in_rounds()}"
    else
      Table.fix(code)
    end
  end

  defp by_facts(code, %{fixed_port?: true}) when code in [:other_node, :port_refused] do
    "Check that all nodes have the same -erl_epmd_port and each its own address, then check the firewalls"
  end

  defp by_facts(:port_refused, %{ipv6?: true}) do
    "Check that all nodes have the same -proto_dist, which is inet6_tcp for IPv6. " <>
      "Then check the firewalls, and that the node listens on this address (inet_dist_use_interface)"
  end

  defp by_facts(code, _facts), do: Table.fix(code)

  ## By the OS and its error number

  # EMFILE
  defp by_os(_code, _os, 24), do: "Raise the limit of open files (ulimit -n)"

  # EADDRINUSE
  defp by_os(:socket, os, errno) when {os, errno} in [linux: 98, darwin: 48, freebsd: 48] do
    "Stop the program that holds the port, or choose another port on all nodes. #{Table.splits()}"
  end

  # EADDRNOTAVAIL
  defp by_os(:socket, os, errno)
       when {os, errno} in [linux: 99, darwin: 49, freebsd: 49, nt: 10_049] do
    "Set if_addr to an address of this host, or remove it"
  end

  # WSAEACCES and WSAEADDRINUSE
  defp by_os(:socket, :nt, errno) when errno in [10_013, 10_048] do
    "Check whether another program holds the port: on Windows, Cluster.Strategy.Gossip before libcluster 3.6 doesn't share it. " <>
      "Then look for it in `netsh interface ipv4 show excludedportrange protocol=udp`"
  end

  defp by_os(_code, :darwin, errno) when errno in [65, :ehostunreach] do
    "Check that your terminal or editor is allowed in System Settings > Privacy & Security > Local Network, " <>
      "then the routes. Nodes that only meet on this Mac need no permission if they use the loopback, as the child does without a secret"
  end

  defp by_os(_code, _os, _errno), do: nil
end
