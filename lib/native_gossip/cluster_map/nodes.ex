defmodule NativeGossip.ClusterMap.Nodes do
  @moduledoc false
  # The nodes of a map: those that were asked, and those that only appear in the answers of
  # others.

  alias NativeGossip.ClusterMap
  alias NativeGossip.ClusterMap.{Answer, HearingMatrix, Survey}
  alias NativeGossip.Options.Enabled
  alias NativeGossip.Output.Words

  # For this long, a node that went away without a goodbye stays in the picture.
  @lost_ms 600_000

  @doc "Nodes that answered come first, and those that are gone last."
  @spec of(Survey.t(), answers :: %{String.t() => Answer.t()}) :: [ClusterMap.node_map()]
  def of(survey, answers) do
    mentioned = mentioned(Map.values(answers), survey.unasked)
    names = MapSet.new(Map.keys(answers) ++ Map.keys(mentioned))
    asked = Map.new(survey.replies, &{&1.name, from_reply(&1, answers[&1.name], names)})

    mentioned
    |> Map.merge(asked)
    |> Map.values()
    |> Enum.sort_by(&{rank(&1.status), &1.name})
  end

  defp rank(:answered), do: 0
  defp rank(:gone), do: 2
  defp rank(_other), do: 1

  # A node is gone unless some answer shows that it runs.
  defp mentioned(answers, unasked) do
    live_links = Enum.flat_map(answers, &HearingMatrix.live_links(&1.hears, &1.interval_ms))
    running = Enum.map(live_links, & &1.name) ++ Enum.flat_map(answers, & &1.connected) ++ unasked

    answers
    |> Enum.flat_map(& &1.hears)
    |> Enum.group_by(& &1.name, & &1.lost_ms)
    |> Map.new(fn {name, times} -> {name, %{new(name, :gone) | lost_ms: latest_loss(times)}} end)
    |> Map.merge(Map.new(running, &{&1, new(&1, :not_asked)}))
  end

  defp latest_loss(times) do
    times
    |> Enum.filter(&(is_integer(&1) and &1 <= @lost_ms))
    |> Enum.min(fn -> nil end)
  end

  defp from_reply(%{outcome: :answered, name: name}, answer, names) do
    # A hidden node that isn't otherwise in the map is a console or a tool, so it is left out.
    connected = answer.connected ++ Enum.filter(answer.hidden, &(&1 in names))
    node = %{new(name, :answered) | version: answer.version, connected: connected}

    cond do
      answer.failure != nil ->
        %{node | status: :failed, reason: answer.failure, connected: nil}

      answer.disabled ->
        %{node | status: :no_topology, reason: Enabled.explanation()}

      not answer.runs ->
        %{node | status: :no_topology, reason: "it runs #{Words.list(answer.topologies)}"}

      true ->
        put_topology(node, answer)
    end
  end

  defp from_reply(%{outcome: outcome} = reply, _answer, _names)
       when outcome in [:stock_or_none, :no_answer] do
    %{new(reply.name, outcome) | reason: reply.reason}
  end

  defp from_reply(reply, _answer, _names), do: %{new(reply.name, :failed) | reason: reply.reason}

  defp put_topology(node, answer) do
    node
    |> Map.merge(Map.take(answer, [:draining, :interval_ms, :faults, :refused, :omitted]))
    |> Map.put(:hears, Map.new(answer.hears, &{&1.name, &1}))
  end

  defp new(name, status) do
    %{
      name: name,
      status: status,
      version: nil,
      reason: nil,
      lost_ms: nil,
      hears: nil,
      connected: nil,
      draining: false,
      interval_ms: nil,
      faults: [],
      refused: [],
      omitted: 0
    }
  end
end
