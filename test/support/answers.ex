defmodule NativeGossip.Test.Answers do
  @moduledoc "Made-up replies to a survey for a cluster map."

  @doc "The map of these replies, asked by the first of them."
  def map([%{name: name} | _] = replies) do
    survey = %{topology: "lan", node: name, timeout_ms: 6_000, unasked: [], replies: replies}
    NativeGossip.ClusterMap.assemble(survey, ~U[2026-01-01 12:00:00Z])
  end

  @doc "A node that hears these peers and is connected to them."
  def answer(name, peers, changes \\ []) do
    hears = for peer <- peers, do: if(is_map(peer), do: peer, else: peer(peer))
    defaults = [runs: true, hears: hears, connected: Enum.map(hears, & &1["name"])]
    %{reply(name, :answered) | answer: record(defaults ++ changes)}
  end

  def reply(name, outcome), do: %{name: name, outcome: outcome, answer: nil, reason: nil}

  def peer(name, changes \\ []),
    do:
      record(
        [name: name, state: "connected", interface: "eth0", heard_ms: 400, loss: 0] ++ changes
      )

  def record(fields), do: Map.new(fields, fn {key, value} -> {"#{key}", value} end)
end
