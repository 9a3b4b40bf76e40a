defmodule NativeGossip.Topology.Loop.SchedulerSharing do
  @moduledoc false
  # Shares the dirty IO schedulers among the Rust loops of a VM. A loop occupies one of them while
  # it waits for packets. File operations and code loading need these schedulers too, so loops use
  # at most half of them. If there are more loops than that, they are split into groups, and each
  # group serves for a *shift* of 50 ms. The clock determines whose shift it is, so the loops
  # needn't talk to each other.
  #
  # A loop doesn't hold the last free scheduler. It polls instead: it serves for a moment, and
  # pauses outside the NIF. If the application takes all other schedulers while a loop is inside
  # the NIF, the loop notices when that call returns, which is within two seconds.
  #
  # A loop also polls while eprof runs, or while anything else blocks multi-scheduling.

  alias NativeGossip.Native
  alias NativeGossip.Otp.DirtyIo
  alias NativeGossip.Topology.{Directory, Entry, Event}
  alias NativeGossip.Util.Clock

  @shift_ms 50

  # The pause between two polls. Each poll holds a scheduler for about 1 ms, at high priority. So
  # the pause grows with the number of loops, or together they would never leave it free.
  @poll_ms 25
  @poll_ms_per_loop 4

  @type shift :: {:serve | :wait, ms :: pos_integer}

  @doc "Whether the loop of a topology may serve now, and for how long."
  @spec next(Entry.t()) :: shift | :unlimited | {:poll, pause_ms :: pos_integer}
  def next(entry) do
    loops = Native.loops()

    cond do
      DirtyIo.free() <= 1 or one_at_a_time?() ->
        {:poll, max(@poll_ms, loops * @poll_ms_per_loop)}

      loops > at_once() ->
        # A topology isn't listed for a moment while it starts or stops. It can use any shift
        # then.
        position = Enum.find_index(Directory.all(), &(&1.table == entry.table)) || 0
        shift(position, loops, at_once(), Clock.now())

      true ->
        :unlimited
    end
  end

  # While multi-scheduling is blocked, the VM runs one scheduler at a time, so a loop inside the
  # NIF stops all other processes. `system_info/1` only reports a block once it holds. By then, a
  # loop may have queued for a whole slice. So this also looks for eprof's server, which starts
  # before the block. No other tool in OTP blocks multi-scheduling.
  defp one_at_a_time? do
    :erlang.whereis(:eprof) != :undefined or :erlang.system_info(:multi_scheduling) == :blocked
  end

  @doc """
  Says what the loop at `position` does at the time `now`: serve for the rest of its shift, or
  wait for its next one. Of all `loops`, only `at_once` may serve together. Times are in ms.

      iex> alias NativeGossip.Topology.Loop.SchedulerSharing
      iex> for position <- [0, 1, 4], do: SchedulerSharing.shift(position, 5, 2, 110)
      [wait: 40, wait: 40, serve: 40]
  """
  @spec shift(
          position :: integer,
          loops :: pos_integer,
          at_once :: pos_integer,
          now :: integer
        ) :: shift
  def shift(position, loops, at_once, now) do
    groups = div(loops + at_once - 1, at_once)
    own_group = div(position, at_once)
    shifts_so_far = Integer.floor_div(now, @shift_ms)
    rest_of_shift = @shift_ms - Integer.mod(now, @shift_ms)

    case Integer.mod(own_group - shifts_so_far, groups) do
      0 -> {:serve, rest_of_shift}
      shifts_ahead -> {:wait, rest_of_shift + (shifts_ahead - 1) * @shift_ms}
    end
  end

  @doc "An event if there are too few schedulers for the loops."
  @spec crowding_events() :: [Event.t()]
  def crowding_events do
    loops = Native.loops()

    if loops > at_once() do
      [{:schedulers_crowded, %{loops: loops, schedulers: schedulers()}}]
    else
      []
    end
  end

  defp at_once, do: div(schedulers(), 2)
  defp schedulers, do: :erlang.system_info(:dirty_io_schedulers)
end
