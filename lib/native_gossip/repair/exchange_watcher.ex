defmodule NativeGossip.Repair.ExchangeWatcher do
  @moduledoc false
  # A process that watches the exchange of `global` names with one peer, restarts the exchange if
  # it stalls, and exits when the exchange is done. `GlobalGuard` starts one for each connection,
  # and regularly sends it a *look*: this node's current side of the exchange.
  #
  # Questions to the peer can do harm. If the peer has just closed its socket, any packet that
  # arrives there makes the socket drop the messages that it hasn't sent yet. So the questions end
  # with the exchange, and a new question is only sent after the previous one was answered.

  alias NativeGossip.Otp.Global
  alias NativeGossip.Repair.NameExchange
  alias NativeGossip.Topology.Reporter
  alias NativeGossip.Util.Spawn

  # While this node's `global` is still working on the exchange, that may just be slow. So the
  # peer is then only asked at every fifth look.
  @slow_looks 5

  # The most repairs for one connection. Each repair is logged, and makes the two nodes lack each
  # other's names for a second. If this many don't help, more won't either.
  @max_repairs 3

  # `same` counts the looks in a row that saw the `stall`.
  @enforce_keys [:peer, :guard]
  defstruct @enforce_keys ++ [guarded?: false, looks: 0, stall: nil, same: 0, repairs: 0]

  @doc """
  The caller gets `{ExchangeWatcher, pid, peer, :unfinished}` after each look that finds the
  exchange unfinished. At the end, it gets the same with `:done`. Returns nil if the VM has no
  room for the watcher.
  """
  @spec start_link(peer :: node) :: pid | nil
  def start_link(peer) do
    watcher = %__MODULE__{peer: peer, guard: self()}
    Spawn.if_room(fn -> run(watcher) end, [:link])
  end

  @doc """
  Tells the watcher that the peer runs a `GlobalGuard` too, which watches the peer's side of the
  exchange.
  """
  @spec guarded(pid) :: :guarded
  def guarded(watcher), do: send(watcher, :guarded)

  @doc "Sends the watcher this node's side of the exchange, which the guard has just read."
  @spec look(pid, NameExchange.side()) :: :ok
  def look(watcher, side) do
    send(watcher, {:look, side})
    :ok
  end

  defp run(watcher) do
    watch(watcher)
  after
    report(watcher, :done)
  end

  defp watch(watcher) do
    receive do
      :guarded -> watch(%{watcher | guarded?: true})
      {:look, side} -> examine(%{watcher | looks: watcher.looks + 1}, side)
    end
  end

  defp examine(watcher, side) do
    # `progress/2` may wait forever for a peer that doesn't answer. So tell the guard beforehand
    # that the exchange is unfinished.
    _ = if side.state != :done, do: report(watcher, :unfinished)

    case progress(watcher, side) do
      :done ->
        :ok

      :working ->
        watcher |> note(nil) |> report(:unfinished) |> watch_again()

      {:stalled, stall} ->
        watcher |> note(stall) |> report(:unfinished) |> repair() |> watch_again()
    end
  end

  # Looks that came during a question or a repair are out of date.
  defp watch_again(watcher) do
    receive do
      {:look, _side} -> watch_again(watcher)
    after
      0 -> watch(watcher)
    end
  end

  defp progress(%{stall: nil, looks: looks}, %{state: :working})
       when rem(looks, @slow_looks) != 0,
       do: :working

  # A peer with its own guard checks the state of its `global` itself. So only two questions
  # remain for this node: whether the peer exchanges names at all, and whether it has received
  # this node's names.
  defp progress(%{guarded?: true, stall: nil} = watcher, %{state: :working}) do
    if Global.takes_part?(watcher.peer), do: :working, else: :done
  end

  defp progress(%{guarded?: true, stall: nil, repairs: 0} = watcher, %{state: :done} = side) do
    if NameExchange.has_our_names?(watcher.peer), do: :done, else: ask(watcher, side)
  end

  defp progress(watcher, side), do: ask(watcher, side)

  defp ask(watcher, side), do: NameExchange.progress(watcher.peer, side, watcher.stall)

  defp report(watcher, news) do
    send(watcher.guard, {__MODULE__, self(), watcher.peer, news})
    watcher
  end

  defp note(%{stall: %{ends: ends}} = watcher, %{ends: ends} = stall) do
    %{watcher | stall: stall, same: watcher.same + 1}
  end

  defp note(watcher, stall), do: %{watcher | stall: stall, same: 1}

  defp repair(watcher) do
    if due?(watcher) and NameExchange.restart(watcher.peer, watcher.stall) == :restarted do
      Reporter.report_global({:global_repaired, %{node: watcher.peer}})
      %{watcher | stall: nil, repairs: watcher.repairs + 1}
    else
      watcher
    end
  end

  # A stall that only one look has seen may be an exchange that is just beginning.
  defp due?(watcher), do: watcher.repairs < @max_repairs and watcher.same >= 2
end
