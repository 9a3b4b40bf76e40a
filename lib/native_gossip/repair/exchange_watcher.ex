defmodule NativeGossip.Repair.ExchangeWatcher do
  @moduledoc false
  # A process that watches the exchange of names with one peer, repairs it if it stalls, and ends
  # when it is done.
  #
  # A packet makes a closed socket drop its last messages. So a healthy peer is asked once at
  # most, and the next question always waits for the last answer.

  alias NativeGossip.Otp.Global
  alias NativeGossip.Repair.NameExchange
  alias NativeGossip.Topology.Reporter

  # While this end is working, the exchange may only be slow. So the peer is only asked at every
  # fifth look.
  @slow_looks 5

  # Each repair drops the pair's locks and is logged. If this many don't help, more won't.
  @max_repairs 3

  # `same` counts the looks in a row that saw the `stall`.
  @enforce_keys [:peer, :guard]
  defstruct @enforce_keys ++ [guarded?: false, looks: 0, stall: nil, same: 0, repairs: 0]

  @doc """
  The caller gets `{ExchangeWatcher, pid, peer, :unfinished}` after each look that finds the
  exchange unfinished, and the same with `:done` at the end.
  """
  @spec start_link(peer :: node) :: pid
  def start_link(peer) do
    pair = %__MODULE__{peer: peer, guard: self()}
    spawn_link(fn -> run(pair) end)
  end

  @doc "Says that the peer has a guard too, which watches its own end."
  @spec guarded(pid) :: :guarded
  def guarded(pair), do: send(pair, :guarded)

  @doc "Gives the pair this node's side of the exchange, as the guard has just read it."
  @spec look(pid, NameExchange.side()) :: :ok
  def look(pair, side) do
    send(pair, {:look, side})
    :ok
  end

  defp run(pair) do
    watch(pair)
  after
    report(pair, :done)
  end

  defp watch(pair) do
    receive do
      :guarded -> watch(%{pair | guarded?: true})
      {:look, side} -> examine(%{pair | looks: pair.looks + 1}, side)
    end
  end

  defp examine(pair, side) do
    # An answer may never come, so the guard has to know first.
    _ = if side.state != :done, do: report(pair, :unfinished)

    case progress(pair, side) do
      :done -> :ok
      :working -> pair |> report(:unfinished) |> note(nil) |> watch_again()
      {:stalled, stall} -> pair |> report(:unfinished) |> note(stall) |> repair() |> watch_again()
    end
  end

  # Looks that came during a question or a repair are out of date.
  defp watch_again(pair) do
    receive do
      {:look, _side} -> watch_again(pair)
    after
      0 -> watch(pair)
    end
  end

  defp progress(%{stall: nil, looks: looks}, %{state: :working})
       when rem(looks, @slow_looks) != 0,
       do: :working

  # A guarded peer reads its own state. That leaves whether it exchanges names at all, and whether
  # it has this node's.
  defp progress(%{guarded?: true, stall: nil} = pair, %{state: :working}) do
    if Global.takes_part?(pair.peer), do: :working, else: :done
  end

  defp progress(%{guarded?: true, stall: nil, repairs: 0} = pair, %{state: :done} = side) do
    if NameExchange.has_our_names?(pair.peer), do: :done, else: ask(pair, side)
  end

  defp progress(pair, side), do: ask(pair, side)

  defp ask(pair, side), do: NameExchange.progress(pair.peer, side, pair.stall)

  defp report(pair, news) do
    send(pair.guard, {__MODULE__, self(), pair.peer, news})
    pair
  end

  defp note(%{stall: %{ends: ends}} = pair, %{ends: ends} = stall) do
    %{pair | stall: stall, same: pair.same + 1}
  end

  defp note(pair, stall), do: %{pair | stall: stall, same: 1}

  defp repair(pair) do
    if due?(pair) and NameExchange.restart(pair.peer, pair.stall) do
      Reporter.report_global({:global_repaired, %{node: pair.peer}})
      %{pair | stall: nil, repairs: pair.repairs + 1}
    else
      pair
    end
  end

  # Both ends may notice a stall, and older versions take no lock to repair it. So the one with
  # the greater name waits longer.
  defp due?(pair) do
    pair.repairs < @max_repairs and pair.same >= if(node() < pair.peer, do: 2, else: 4)
  end
end
