defmodule NativeGossip.Test.Firewall do
  @moduledoc "The manual's firewall, for the hosts of a test."

  alias NativeGossip.Dev.Namespace
  alias NativeGossip.Dev.Network.Host

  @deploying "docs/deploying.md"
  @other_firewalls "docs/firewalls.md"

  @doc """
  Gives a host the usual table. These directions drop all but the loopback and established
  connections.
  """
  @spec close(Host.t(), [:input | :output]) :: :ok
  def close(host, directions) do
    chains =
      for {hook, interface} <- [input: "iif", output: "oif"] do
        policy = if hook in directions, do: "drop", else: "accept"

        "chain #{hook} { type filter hook #{hook} priority 0; policy #{policy}; " <>
          "#{interface} lo accept; ct state established,related accept; };"
      end

    Namespace.run(host.enter, ["nft", "table inet filter { #{Enum.join(chains, " ")} }"])
  end

  @doc "Like `close/2` for what comes in, with iptables."
  @spec close_with_iptables(Host.t()) :: :ok
  def close_with_iptables(host) do
    rules = [
      "-P INPUT DROP",
      "-A INPUT -i lo -j ACCEPT",
      "-A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT"
    ]

    run(host, for(tool <- ~w(iptables ip6tables), rule <- rules, do: "#{tool} #{rule}"))
  end

  @doc "The commands of Deploying in their order, with the network of the tests."
  @spec incoming_rules :: [String.t()]
  def incoming_rules, do: rules_of(@deploying)

  @doc "Those, and the commands for a host that also filters what goes out."
  @spec rules :: [String.t()]
  def rules, do: incoming_rules() ++ rules_of(@other_firewalls)

  @doc "The commands for iptables."
  @spec iptables_rules :: [String.t()]
  def iptables_rules, do: rules_of(@other_firewalls, "ip6?tables")

  @doc "The same, changed for IPv6 as the manual says."
  @spec ip6tables_rules :: [String.t()]
  def ip6tables_rules do
    changes = %{
      "iptables" => "ip6tables",
      "ip6tables" => "iptables",
      "10.77.0.0/24" => "fd00:77::/64",
      "igmp" => "ipv6-icmp"
    }

    [_, link_local] = Regex.run(~r/`(ip6tables .*?fe80.*?)`/, File.read!(@other_firewalls))

    rules =
      for rule <- iptables_rules(), do: String.replace(rule, Map.keys(changes), &changes[&1])

    rules ++ [link_local]
  end

  defp rules_of(page, tool \\ "nft") do
    for [_, rule] <- Regex.scan(~r/^# (#{tool} .*)$/m, File.read!(page)) do
      String.replace(rule, "10.0.0.", "10.77.0.")
    end
  end

  @doc "The same commands, changed for IPv6 as the manual says."
  @spec ipv6_rules(group :: String.t()) :: [String.t()]
  def ipv6_rules(group) do
    changes = %{
      " ip " => " ip6 ",
      "10.77.0.0/24" => "fd00:77::/64",
      "233.252.1.32" => group,
      "igmp" => "ipv6-icmp"
    }

    rules = for rule <- rules(), do: String.replace(rule, Map.keys(changes), &changes[&1])
    [_, link_local] = Regex.run(~r/`(nft .*?fe80.*?)`/, File.read!(@other_firewalls))
    rules ++ [String.replace(List.last(rules), "fd00:77::/64", "fe80::/10"), link_local]
  end

  @doc "Runs commands in a shell of the host."
  @spec run(Host.t(), [String.t()]) :: :ok
  def run(host, commands), do: Namespace.run(host.enter, ["sh", "-ec", Enum.join(commands, "\n")])

  @doc "The manual's flags that pin the distribution's ports."
  @spec pinned_ports :: [String.t()]
  def pinned_ports do
    [flags] =
      Regex.run(
        ~r/-kernel inet_dist_listen_min \d+ inet_dist_listen_max \d+/,
        File.read!(@deploying)
      )

    String.split(flags)
  end
end
