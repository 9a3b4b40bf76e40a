defmodule NativeGossip.Diagnosis.Caveats do
  @moduledoc false
  # Users follow advice node by node, in a cluster that runs. So a risky action comes with the
  # safe way, or its cost.

  @spec splits() :: String.t()
  def splits, do: "That change splits a running cluster if you make it node by node"

  @spec may_split() :: String.t()
  def may_split,
    do: "If they include a secret, a label or a port, a rolling change splits a running cluster"

  @spec other_names() :: String.t()
  def other_names, do: "A rolling change from short to long names splits a running cluster"

  @spec in_rounds() :: String.t()
  def in_rounds,
    do: ~S|To avoid a split, follow "Changing a running cluster" in the manual|

  @doc "Both ends report a mismatch, so the node that is wrong reports it about each healthy one."
  @spec left_out() :: String.t()
  def left_out, do: "Only change the node that is left out"

  @doc """
  Two clusters on one port may only be kept apart by a mismatch, so making their nodes agree would
  merge them.
  """
  @spec keep_apart() :: String.t()
  def keep_apart,
    do:
      ~S|To keep two clusters apart, give each its own port (see "Changing a running cluster" in the manual)|

  @spec counts_others() :: String.t()
  def counts_others, do: "The option `nodes` only counts the other nodes"

  @doc "Heartbeats and epmd name the port that a node has inside its container."
  @spec same_number() :: String.t()
  def same_number, do: "A container's published port must keep its number"

  @doc "A node that is heard but can't be dialled makes `global` cut others."
  @spec tcp_first() :: String.t()
  def tcp_first do
    ~S|Open TCP first, then UDP port {udp_port}, only to the cluster's network (see "Firewall" in the manual)|
  end
end
