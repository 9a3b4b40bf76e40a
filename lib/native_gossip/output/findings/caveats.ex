defmodule NativeGossip.Output.Findings.Caveats do
  @moduledoc false
  # Sentences that are appended to risky advice. Users apply advice to a running cluster, one node
  # at a time, so the advice has to name either the safe way to make a change or what it costs.

  @spec splits() :: String.t()
  def splits, do: "That change splits a running cluster if you make it node by node"

  @spec may_split() :: String.t()
  def may_split,
    do: "If they include a secret, a label or a port, a rolling change splits a running cluster"

  @spec other_names() :: String.t()
  def other_names, do: "A rolling change between short and long names splits a running cluster"

  @spec in_rounds() :: String.t()
  def in_rounds,
    do: ~S|To avoid a split, follow "Changing a running cluster" in the manual|

  @doc "The safe way to stop withholding a generated cookie, since another one splits a cluster."
  @spec add_secret() :: String.t()
  def add_secret do
    "If it belongs to this cluster, add a secret, with seal: false first " <>
      ~S|(see "Changing a running cluster" in the manual)|
  end

  @doc """
  For a setting that differs between two nodes. Both nodes report the mismatch, so the log of the
  misconfigured node names every healthy node, and the user might change those instead.
  """
  @spec left_out() :: String.t()
  def left_out, do: "Only change the node that is left out"

  @doc """
  For advice that makes two nodes agree on a setting. If two clusters share a port, that setting
  may be all that separates them, and following the advice would merge them.
  """
  @spec keep_apart() :: String.t()
  def keep_apart do
    "To keep two clusters apart, give each its own port " <>
      ~S|(see "Changing a running cluster" in the manual)|
  end

  @spec overload() :: String.t()
  def overload, do: "If the nodes are short of CPU, give them more, or raise net_setuptime"

  @spec another_runs() :: String.t()
  def another_runs do
    "Check that another node runs, with a name and the same port, and that the firewalls " <>
      "admit this host's network"
  end

  @doc "For a node that only sends IPv4 multicast, as one without options does."
  @spec multicast_dropped() :: String.t()
  def multicast_dropped do
    "Wi-Fi, switches and clouds may drop multicast: set the option seeds, or within one " <>
      "subnet broadcast_fallback on all nodes"
  end

  @spec counts_others() :: String.t()
  def counts_others, do: "The option `nodes` only counts the other nodes"

  @doc """
  For nodes in containers. Heartbeats and epmd announce the port that a node has inside its
  container, so other nodes dial that number even if it is published as another one.
  """
  @spec same_number() :: String.t()
  def same_number, do: "A container's published port must keep its number"

  @doc """
  For advice that opens the UDP port. If a node's heartbeats arrive while its TCP ports are still
  closed, `global` disconnects healthy nodes from each other.
  """
  @spec tcp_first() :: String.t()
  def tcp_first do
    "Open TCP first, then UDP port {udp_port}, only to the cluster's network " <>
      ~S|(see "Firewall" in the manual)|
  end
end
