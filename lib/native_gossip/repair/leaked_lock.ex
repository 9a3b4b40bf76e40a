defmodule NativeGossip.Repair.LeakedLock do
  @moduledoc false
  # Each node's `global` has a *locker*, which takes a lock on all nodes for an exchange of names,
  # and releases it on those that it knows by then. If it has lost a node in between and that one
  # is back, the lock stays there. No node can then register a name or join.
  #
  # A locker only needs the lock during an exchange. So if it is idle and still has one here, that
  # has leaked.

  alias NativeGossip.Otp.Global
  alias NativeGossip.Topology.{Deadline, Reporter}

  # An exchange may only be slow, and all nodes see its lock. So a locker is only asked at every
  # third look.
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

  # The locker may have finished just before it was asked.
  defp leaked?(hold) do
    Deadline.within(@answer_ms, fn -> Global.idle?(hold.locker) end) == true and
      hold in Global.holds()
  end
end
