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

  # `global` only dials a peer's other nodes once it has exchanged names with that peer. That can
  # take many seconds, because the exchange may wait for a dial of another node that is joining.
  # So this asks each peer whose exchange is unfinished for its nodes.
  defp upcoming do
    with {:error, _unknown} <- Deadline.within(@question_ms, &ask_unfinished_peers/0), do: []
  end

  defp ask_unfinished_peers do
    case Global.view(node()) do
      nil ->
        []

      %{exchanges: exchanges} ->
        for peer <- Node.list(),
            exchanges[peer] != :done and Global.takes_part?(peer),
            other <- Global.peers(peer),
            do: other
    end
  end

  # After a failed dial, `global` forgets the node until a peer introduces it again. Its reports
  # can't show whether that node is still there, since a cut is reported just like a crash.
  defp failed do
    # This node's own failures are only in the log, from which `Causes` has them. The failures of
    # other nodes to reach this one are in `global`'s table.
    failed_here = Causes.nodes(:unreached, @failure_ms)
    failed_there = for loss <- losses(@failure_ms), loss.lost == node(), do: loss.reporter
    just_cut = Causes.nodes(:unreached, @cut_ms) ++ names(Enum.map(losses(@cut_ms), & &1.lost))

    failed = unconnected(failed_here ++ failed_there)
    failed -- gone(failed -- just_cut)
  end

  # A frozen peer delays the answer for each node, so all are asked about at once.
  defp gone(names) do
    options = [max_concurrency: length(names) + 1, timeout: :infinity]
    answers = Task.async_stream(names, &Hearsay.gone?/1, options)
    for {name, {:ok, true}} <- Enum.zip(names, answers), do: name
  end

  defp losses(max_age_ms), do: Enum.filter(Global.losses(), &(&1.age_ms <= max_age_ms))

  defp unconnected(nodes), do: names(nodes) -- names([node() | Node.list(:connected)])

  defp names(nodes), do: nodes |> Enum.map(&to_string/1) |> Enum.uniq()
end
