defmodule NativeGossip.Repair.NameExchange do
  @moduledoc false
  # When two nodes connect, `global` on both takes a lock on all nodes, and they *exchange* their names. Until then, each may
  # register a name that the other one has. This module tells how far that has come, and can start it again.

  alias NativeGossip.Otp.Global
  alias NativeGossip.Topology.Deadline

  @typedoc "What one end thinks of the other. It is also `:done` if it isn't meant to exchange names."
  @type state :: :done | :working | :forgotten

  @typedoc """
  An exchange that won't go on by itself: one end has forgotten the other, or both are done and still a name is `lost`.
  `ends` has the state of this node and of the peer, each with its ID for the connection.
  """
  @type stall :: %{
          ends: [{state, integer | nil}],
          lost: MapSet.t(Global.registration()),
          lock: {:global, [pid]}
        }

  @type progress :: :done | :working | {:stalled, stall}

  # In ms.
  @answer_timeout 1_000
  @poll_ms 10

  # How often to try for the lock. Registrations may hold it most of the time.
  @lock_tries 50

  # How often to look whether a restarted exchange is over. `global` begins it after one to three seconds.
  @exchange_polls 500

  @doc "What this node thinks of a connected one. This sends nothing."
  @spec state(node) :: state
  def state(peer), do: state(Global.view(node()), peer)

  defp state(nil, _peer), do: :done

  defp state(view, peer) do
    cond do
      peer in view.done -> :done
      peer in view.working -> :working
      true -> :forgotten
    end
  end

  @doc "The connected nodes that this one has forgotten. This sends nothing."
  @spec forgotten() :: [node]
  def forgotten do
    case Deadline.within(@answer_timeout, fn -> Global.view(node()) end) do
      {:error, _busy} -> []
      view -> Enum.filter(Node.list(), &(state(view, &1) == :forgotten))
    end
  end

  @doc """
  Asks a peer how far the exchange is, and waits for its answer. Names come and go, so after an `earlier` stall, only
  those count as lost that were lost then too.
  """
  @spec progress(node, earlier :: stall | nil) :: progress
  def progress(peer, earlier) do
    owners = [node(), peer]
    before = Global.names(node(), owners)

    with %{} = there <- Global.view(peer, owners),
         %{} = here <- Global.view(node()) do
      ours = {state(here, peer), here.connections[peer]}
      theirs = {state(there, node()), there.connections[node()]}
      stall = %{ends: [ours, theirs], lost: MapSet.new(), lock: Global.exchange_lock(here, there)}

      case Keyword.keys(stall.ends) do
        [:done, :done] -> judge_names(%{stall | lost: lost(owners, before, there)}, earlier)
        states -> if :forgotten in states, do: {:stalled, stall}, else: :working
      end
    else
      nil -> :done
    end
  end

  defp judge_names(%{ends: ends} = stall, %{ends: ends} = earlier) do
    judge_names(%{stall | lost: MapSet.intersection(stall.lost, earlier.lost)}, nil)
  end

  defp judge_names(stall, _other),
    do: if(Enum.empty?(stall.lost), do: :done, else: {:stalled, stall})

  # Counting is enough, unless names have changed meanwhile.
  defp lost(owners, before, there) do
    counts = for owner <- owners, do: MapSet.size(owned(before, owner))

    if counts == there.counts and Global.names(node(), owners) == before do
      MapSet.new()
    else
      compare_names(owners)
    end
  end

  # This sends no more than an exchange does. Our own table is read before and after the peer's, to allow for changes.
  defp compare_names([here, peer] = owners) do
    [before, theirs, later] = for node <- [here, peer, here], do: Global.names(node, owners)
    they_lack = before |> MapSet.intersection(later) |> owned(here) |> MapSet.difference(theirs)
    we_lack = theirs |> owned(peer) |> MapSet.difference(MapSet.union(before, later))
    MapSet.union(they_lack, we_lack)
  end

  defp owned(names, owner), do: MapSet.filter(names, fn {_name, pid} -> node(pid) == owner end)

  @doc "The nodes whose `global` doesn't answer this node or the peer. Their exchange needs all of them."
  @spec silent(peer :: node) :: [node]
  def silent(peer) do
    theirs =
      case Deadline.within(@answer_timeout, fn -> Global.peers(peer) end) do
        {:error, _timeout} -> []
        nodes -> for node <- nodes, do: {peer, node}
      end

    paths = for(node <- [node() | Node.list()], do: {node(), node}) ++ theirs
    options = [max_concurrency: length(paths), timeout: @answer_timeout, on_timeout: :kill_task]
    answers = Task.async_stream(paths, fn {from, to} -> Global.ping(from, to) end, options)
    for {{_from, to}, {:exit, :timeout}} <- Enum.zip(paths, answers), uniq: true, do: to
  end

  @doc """
  Starts a stalled exchange again, if it can finish now, and returns whether it did. For about a second, the two lack each
  other's names, and they lose their locks on each other.

  The exchange can finish if all nodes answer and it gets their lock. So this takes that lock first, and keeps it on the
  other nodes until the two need it: `global` only tries once a second, and would lose it to busy registrations.
  """
  @spec restart(node, stall) :: boolean
  def restart(peer, stall) do
    # If both ends restarted at once, each would keep cancelling the other's handshake. So they share a lock on one of them.
    restart = fn -> take_lock(stall.lock, @lock_tries) and restart_locked(peer, stall) end

    silent(peer) == [] and
      :global.trans({__MODULE__, self()}, restart, [min(node(), peer)], 0) == true
  end

  defp restart_locked(peer, %{ends: [{_, id_here}, {_, id_there}] = ends, lock: lock} = stall) do
    # The last holder of the lock may have introduced the two.
    stalled? = match?({:stalled, %{ends: ^ends}}, progress(peer, stall))

    if stalled? do
      true = :global.del_lock(lock, [node(), peer])
      :ok = Global.restart_exchange(peer, id_here, id_there)
      await_end(peer, @exchange_polls)
    end

    true = :global.del_lock(lock)
    stalled?
  end

  defp take_lock(_lock, 0), do: false

  defp take_lock(lock, tries) do
    with false <- :global.set_lock(lock, [node() | Node.list()], 0) do
      Process.sleep(@poll_ms)
      take_lock(lock, tries - 1)
    end
  end

  defp await_end(peer, polls) do
    if polls > 0 and state(peer) != :done do
      Process.sleep(@poll_ms)
      await_end(peer, polls - 1)
    else
      :ok
    end
  end
end
