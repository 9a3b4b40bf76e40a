defmodule NativeGossip.Topology.AloneCheck do
  @moduledoc false
  # The facts about a node that hears no other. A status may be the NIF's own, or a
  # `NativeGossip.Status`.

  alias NativeGossip.Native
  alias NativeGossip.Topology.{Entry, Event}
  alias NativeGossip.Util.Address

  @doc """
  The event for a node that has never had a peer, unless that is to be expected. Only the process
  that serves the loop may call this.
  """
  @spec events(Entry.t()) :: [Event.t()]
  def events(%{native: native, options: options}) do
    status = Native.status(native)
    alone? = status.counters[:accepted] == 0 and Node.list() == []

    if alone? and not expected?(options, status),
      do: [{:node_alone, %{broadcasts_refused: broadcasts_refused?(status)}}],
      else: []
  end

  # Seeds and a missing name have their own warnings.
  defp expected?(options, status) do
    options.seeds != [] or not Node.alive?() or joined_loopback?(status) or
      Address.loopback?(options.multicast_addr)
  end

  @doc """
  The core counts the fallback broadcasts that aren't meant for this node, but doesn't report
  them.
  """
  @spec broadcasts_refused?(status :: map) :: boolean
  def broadcasts_refused?(status),
    do: status.counters[:cluster] > 0 and status.last_refused[:cluster] == nil

  @doc "Whether all seeds lead to this host alone. Only a `NativeGossip.Status` says that."
  @spec own_seeds?(status :: map) :: boolean
  def own_seeds?(%{seeds: [_ | _] = seeds}),
    do: Enum.all?(seeds, &(&1.own != [] and &1.own == &1.addresses))

  def own_seeds?(_no_seeds), do: false

  @doc "Whether the node has only joined on the loopback, whatever its options say."
  @spec joined_loopback?(status :: map) :: boolean
  def joined_loopback?(status),
    do: Address.only_loopback?(Enum.map(status.memberships, &(&1.address || &1.name)))
end
