defmodule NativeGossip.Repair.NameExchange do
  @moduledoc false
  # When two nodes connect, `global` on both takes a lock, and they *exchange* their names. Until then, each may register a
  # name that the other one has. This module tells how far that has come, and can start it again.

  alias NativeGossip.Otp
  alias NativeGossip.Topology.Deadline

  @typedoc """
    * `:done`: both ends have the other's names, or one of them isn't meant to
    * `:working`: the exchange is under way, however slowly
    * `:unconfirmed`: this end is done, and the peer doesn't answer
    * `:stalled`: one end has forgotten the other, or is done but lacks a name. This has what this node and the peer think
      of each other
  """
  @type progress ::
          :done | :working | :unconfirmed | {:stalled, here :: opinion, there :: opinion}

  @type opinion :: %{
          state: :done | :working | :forgotten,
          lacks: [term],
          connection: integer | nil
        }

  # In ms.
  @poll_ms 10
  @call_timeout 1_000

  @doc "Waits until this node has the names of these peers, unless they leave or never exchange any."
  @spec await([node], timeout) :: :ok | :timeout
  def await([], _timeout), do: :ok

  def await(peers, timeout) do
    wait = fn -> peers |> awaited() |> Enum.filter(&takes_part?/1) |> poll() end

    # A timeout of 0 still has to allow for one look.
    case Deadline.within(max(timeout, @poll_ms), wait) do
      :ok -> :ok
      {:error, _reason} -> :timeout
    end
  end

  defp poll([]), do: :ok

  defp poll(peers) do
    Process.sleep(@poll_ms)
    poll(awaited(peers))
  end

  defp awaited(peers), do: Enum.filter(unfinished(Otp.global_view(node())), &(&1 in peers))

  defp takes_part?(peer), do: Otp.global_view(peer) != nil

  defp unfinished(nil), do: []
  defp unfinished(here), do: Node.list() -- here.done

  @doc "The connected nodes that this node's `global` isn't done with. This sends nothing."
  @spec pending() :: %{working: [node], forgotten: [node]}
  def pending do
    case view(node()) do
      %{} = here ->
        {working, forgotten} = Enum.split_with(unfinished(here), &(&1 in here.working))
        %{working: working, forgotten: forgotten}

      _off_or_busy ->
        %{working: [], forgotten: []}
    end
  end

  @doc "Asks both ends how far the exchange with a connected node is."
  @spec progress(node) :: progress
  def progress(peer) do
    case view(node()) do
      nil -> :done
      :busy -> :working
      here -> judge(peer, here, view(peer))
    end
  end

  defp judge(_peer, _here, nil), do: :done
  defp judge(peer, here, :busy), do: if(peer in here.done, do: :unconfirmed, else: :working)

  defp judge(peer, here, there) do
    {ours, theirs} = {opinion(here, peer), opinion(there, node())}

    cond do
      ours.state == :done and theirs.state == :done -> compare_names(peer, ours, theirs)
      ours.state != :forgotten and theirs.state != :forgotten -> :working
      # An exchange between other nodes may be about to introduce these two.
      Enum.any?(here.lockers ++ there.lockers, &(&1 not in [node(), peer])) -> :working
      true -> {:stalled, ours, theirs}
    end
  end

  defp opinion(view, node) do
    state =
      cond do
        node in view.done -> :done
        node in view.working -> :working
        true -> :forgotten
      end

    %{state: state, lacks: [], connection: view.connections[node]}
  end

  # A third node may introduce a peer whose names `global` has just dropped. It then counts as done without them.
  defp compare_names(peer, ours, theirs) do
    case Deadline.within(@call_timeout, fn -> {lacking(node(), peer), lacking(peer, node())} end) do
      {:error, _timeout} -> :unconfirmed
      {[], []} -> :done
      {here, there} -> {:stalled, %{ours | lacks: here}, %{theirs | lacks: there}}
    end
  end

  # One name that `owner` has and `node` lacks, if there is any. The owner is asked again, since it may have just given it up.
  defp lacking(node, owner) do
    missing = unknown(Otp.global_names(owner), node)
    Enum.take(missing -- unknown(missing, owner), 1)
  end

  defp unknown([], _node), do: []

  defp unknown(names, node) do
    pids = :erpc.call(node, :lists, :map, [&:global.whereis_name/1, names])
    for {name, :undefined} <- Enum.zip(names, pids), do: name
  end

  @doc "Starts a stalled exchange again. For about a second, the two lack each other's names, and they lose their locks on each other."
  @spec restart(node, here :: opinion, there :: opinion) :: :ok
  def restart(peer, here, there) do
    restart = fn -> Otp.restart_exchange(peer, here.connection, there.connection) end
    _done_or_busy = Deadline.within(@call_timeout, restart)
    :ok
  end

  defp view(node) do
    case Deadline.within(@call_timeout, fn -> Otp.global_view(node) end) do
      {:error, _timeout} -> :busy
      view -> view
    end
  end
end
