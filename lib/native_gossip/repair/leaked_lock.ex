defmodule NativeGossip.Repair.LeakedLock do
  @moduledoc false
  # Releases a lock that `global` has left behind on this node.
  #
  # Each node's `global` has a *locker* process. Before two nodes exchange their names, it takes a
  # lock on all nodes. Afterwards, it releases the lock on the nodes that it knows at that time.
  # If it lost a node during the exchange, and that node has come back, the lock stays on that
  # node. From then on, no node can register a name or join the cluster.
  #
  # A locker only needs the lock during an exchange. So if a locker is idle and still holds the
  # lock on this node, that *hold* has leaked.

  alias NativeGossip.Otp.Global
  alias NativeGossip.Topology.Reporter
  alias NativeGossip.Util.Deadline

  # `GlobalGuard` calls `look/1` regularly. A hold that lasts may just belong to a slow exchange,
  # and every node sees it. To limit their questions, each node only asks the locker at every
  # third look that sees the hold.
  @slow_looks 3
  @answer_ms 1_000

  @typedoc "How many looks have seen each hold."
  @type t :: %{Global.hold() => pos_integer}

  @doc "Releases the holds on this node that have leaked. Takes the result of the last look."
  @spec look(t) :: t
  def look(last) do
    seen = Map.new(Global.holds(), &{&1, Map.get(last, &1, 0) + 1})

    for {hold, looks} <- seen, rem(looks, @slow_looks) == 0, leaked?(hold) do
      :ok = Global.release(hold)
      Reporter.report_global({:global_repaired, %{node: node(hold.locker), lock: true}})
    end

    seen
  end

  # Checks again that the hold exists, because the locker may have finished its exchange and
  # released the lock just before it was asked.
  defp leaked?(hold) do
    Deadline.within(@answer_ms, fn -> Global.idle?(hold.locker) end) == true and
      hold in Global.holds()
  end
end
