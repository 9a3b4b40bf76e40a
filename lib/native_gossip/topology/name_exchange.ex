defmodule NativeGossip.Topology.NameExchange do
  @moduledoc false
  # When two nodes connect, `global` on both takes a lock, and they *exchange* their names. Until then, each may register a
  # name that the other one has. This module tells how far that has come.

  alias NativeGossip.Otp
  alias NativeGossip.Topology.Deadline

  @typedoc """
    * `:done`: both ends have the other's names, or one of them isn't meant to
    * `:working`: the exchange is under way, however slowly
    * `:stalled`: one end is neither done nor working on it. This has the views of this node and of the peer
  """
  @type progress :: :done | :working | {:stalled, Otp.global_view(), Otp.global_view()}

  # In ms.
  @poll_ms 10
  @view_timeout 1_000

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

  @doc "The connected nodes that this node's `global` is neither done with nor working on. This sends nothing."
  @spec forgotten() :: [node]
  def forgotten do
    case view(node()) do
      %{working: working} = here -> unfinished(here) -- working
      _off_or_busy -> []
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
  defp judge(peer, here, :busy), do: if(peer in here.done, do: :done, else: :working)

  defp judge(peer, here, there) do
    cond do
      peer in here.done and node() in there.done -> :done
      # An exchange between other nodes may be about to introduce these two.
      Enum.any?(here.lockers ++ there.lockers, &(&1 not in [node(), peer])) -> :working
      follows?(here, peer) and follows?(there, node()) -> :working
      true -> {:stalled, here, there}
    end
  end

  defp follows?(view, node), do: node in view.done or node in view.working

  defp view(node) do
    case Deadline.within(@view_timeout, fn -> Otp.global_view(node) end) do
      {:error, _timeout} -> :busy
      view -> view
    end
  end
end
