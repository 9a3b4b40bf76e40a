defmodule NativeGossip.Repair.Pair do
  @moduledoc false
  # A process that watches the exchange of names with one peer, repairs it if it stalls, and ends when it is done.
  #
  # A packet makes a closed socket drop its last messages. So a healthy peer is asked once at most, and the next question
  # always waits for the last answer.

  alias NativeGossip.Otp.Global
  alias NativeGossip.Repair.NameExchange
  alias NativeGossip.Topology.Event

  # In ms, before each look.
  @pause 2_000

  # While this end is working, the exchange may only be slow. So the peer is only asked at every fifth look.
  @slow_looks 5

  # Each repair drops the pair's locks and is logged. If this many don't help, more won't.
  @max_repairs 3

  # `same` counts the looks in a row that saw the `stall`.
  @enforce_keys [:peer, :guard, :topology]
  defstruct @enforce_keys ++ [looks: 0, stall: nil, same: 0, repairs: 0]

  @doc "The caller gets `{:unfinished, pid}` after each look that finds the exchange unfinished."
  @spec start_link(peer :: node, topology :: term) :: pid
  def start_link(peer, topology) do
    pair = %__MODULE__{peer: peer, guard: self(), topology: topology}
    spawn_link(fn -> watch(pair) end)
  end

  @doc "Says that the peer has a guard too, which watches its own end."
  @spec guarded(pid) :: :guarded
  def guarded(pair), do: send(pair, :guarded)

  defp watch(pair) do
    Process.sleep(@pause)
    pair = %{pair | looks: pair.looks + 1}

    case look(pair, NameExchange.state(pair.peer)) do
      :done -> :ok
      :working -> pair |> report() |> note(nil) |> watch()
      {:stalled, stall} -> pair |> report() |> note(stall) |> repair() |> watch()
    end
  end

  # All that a guarded peer can't see by itself is whether it has this node's names.
  defp look(%{stall: nil, repairs: 0} = pair, :done) do
    if guarded?() and Enum.empty?(Global.names(node(), [node()])), do: :done, else: ask(pair)
  end

  defp look(pair, :done), do: ask(pair)

  defp look(pair, :working) when pair.stall == nil and rem(pair.looks, @slow_looks) != 0,
    do: :working

  # The answer may never come, so the guard has to know first.
  defp look(pair, _unfinished), do: pair |> report() |> ask()

  defp ask(pair), do: NameExchange.progress(pair.peer, pair.stall)

  defp guarded? do
    receive do
      :guarded -> true
    after
      0 -> false
    end
  end

  defp report(pair) do
    send(pair.guard, {:unfinished, self()})
    pair
  end

  defp note(%{stall: %{ends: ends}} = pair, %{ends: ends} = stall) do
    %{pair | stall: stall, same: pair.same + 1}
  end

  defp note(pair, stall), do: %{pair | stall: stall, same: 1}

  defp repair(pair) do
    if due?(pair) and NameExchange.restart(pair.peer, pair.stall) do
      Event.emit(pair.topology, {:global_repaired, %{node: pair.peer}})
      %{pair | stall: nil, repairs: pair.repairs + 1}
    else
      pair
    end
  end

  # Both ends may notice a stall, and older versions take no lock to repair it. So the one with the greater name waits longer.
  defp due?(pair) do
    pair.repairs < @max_repairs and pair.same >= if(node() < pair.peer, do: 2, else: 4)
  end
end
