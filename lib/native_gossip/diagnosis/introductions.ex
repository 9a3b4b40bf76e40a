defmodule NativeGossip.Diagnosis.Introductions do
  @moduledoc false
  # When two nodes have exchanged their names, `global` introduces each to the other's peers, and
  # dials them. If such a dial fails, it cuts connections. This finds the nodes of that mesh which
  # this node lacks, even if it has never heard their heartbeats.

  alias NativeGossip.Diagnosis.Causes
  alias NativeGossip.Otp.Global
  alias NativeGossip.Resolve.Hearsay
  alias NativeGossip.Util.Deadline

  # All times are in ms. While a node is being cut off, a dial fails more often than this.
  @failure_ms 30_000

  # For a moment after a cut, the peers take a healthy node for gone.
  @cut_ms 2_000

  # A frozen peer doesn't answer.
  @question_ms 1_000

  @doc """
  The nodes that aren't connected, although `global` is about to dial them, is dialling them, or
  has lately failed to reach them. The last kind only counts until the node has gone away.
  """
  @spec missing() :: [String.t()]
  def missing, do: unconnected(upcoming() ++ Global.expected() ++ failed())

  # An exchange can take many seconds if it waits behind another new node's dial.
  defp upcoming do
    ask = fn ->
      for %{exchanges: exchanges} <- [Global.view(node())],
          peer <- Node.list(),
          exchanges[peer] != :done and Global.takes_part?(peer),
          other <- Global.peers(peer),
          do: other
    end

    with {:error, _unknown} <- Deadline.within(@question_ms, ask), do: []
  end

  # After a failed dial, `global` forgets the node until a peer introduces it again. Its reports
  # can't show whether that node is still there, since a cut is reported just like a crash.
  defp failed do
    failed_there = for loss <- losses(@failure_ms), loss.lost == node(), do: loss.reporter
    failed = unconnected(Causes.nodes(:unreached, @failure_ms) ++ failed_there)
    just_cut = Causes.nodes(:unreached, @cut_ms) ++ names(Enum.map(losses(@cut_ms), & &1.lost))

    Enum.filter(failed, &(&1 in just_cut or not Hearsay.gone?(&1)))
  end

  defp losses(max_age_ms), do: Enum.filter(Global.losses(), &(&1.age_ms <= max_age_ms))

  defp unconnected(nodes), do: names(nodes) -- names([node() | Node.list(:connected)])

  defp names(nodes), do: nodes |> Enum.map(&to_string/1) |> Enum.uniq()
end
