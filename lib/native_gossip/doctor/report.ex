defmodule NativeGossip.Doctor.Report do
  @moduledoc """
  The result of `NativeGossip.Doctor.run/1`. IEx and `IO.puts/1` print it as text.

    * `findings`: what keeps nodes from meeting, causes first. Each is a
      `NativeGossip.Finding`.
    * `notes`: findings about the configuration, consoles, tunnels and other clusters on the
      network. They don't make the report fail, except for `alone`. That note means that the
      cluster wasn't tested: it uses seeds or `broadcast_fallback`, and the doctor ran outside a
      node and heard no other host.
    * `facts`: what the doctor observed, for debugging. The keys may change.
  """

  alias NativeGossip.{Finding, Peer, Status}
  alias NativeGossip.Doctor.{Examination, Findings, Text}
  alias NativeGossip.Output.Json

  @enforce_keys [:facts, :findings]
  defstruct @enforce_keys ++ [notes: []]

  @type t :: %__MODULE__{facts: map, findings: [Finding.t()], notes: [Finding.t()]}

  @doc false
  @spec new(Examination.facts()) :: t
  def new(facts) do
    {findings, notes} = Findings.of(facts)
    %__MODULE__{facts: facts, findings: findings, notes: notes}
  end

  @doc """
  Formats the report as text, optionally with colours.

  ## Examples

      NativeGossip.Doctor.run() |> NativeGossip.Doctor.Report.text(true) |> IO.puts()

  """
  @spec text(t, ansi? :: boolean) :: String.t()
  def text(%__MODULE__{} = report, ansi? \\ false) do
    Text.text(report.facts, verdict(report), report.findings, report.notes, ansi?)
  end

  @doc false
  @spec verdict(t) :: :ok | :faulty | :untested
  def verdict(%__MODULE__{} = report) do
    cond do
      report.findings != [] -> :faulty
      Enum.any?(report.notes, &(&1.code == :alone)) -> :untested
      true -> :ok
    end
  end

  @doc """
  Formats the report as one line of JSON, with the keys `ok`, `nodes_heard`, `findings`, `notes`
  and `facts`. `nodes_heard` leaves out the doctor's own node, and those that have stopped.

  ## Examples

      NativeGossip.Doctor.run() |> NativeGossip.Doctor.Report.json()
      #=> ~s({"facts":{...},"findings":[],"nodes_heard":2,"notes":[],"ok":true})

  """
  @spec json(t) :: String.t()
  def json(%__MODULE__{} = report) do
    Json.encode(%{
      ok: verdict(report) == :ok,
      nodes_heard: length(report.facts.nodes),
      findings: Enum.map(report.findings, &Map.delete(&1, :facts)),
      notes: Enum.map(report.notes, &Map.delete(&1, :facts)),
      facts: plain(report.facts)
    })
  end

  defp plain(%{status: status} = facts) do
    nodes = Enum.map(facts.nodes, &Peer.to_map/1)
    probes = Enum.map(facts.probes, &Map.delete(&1, :facts))
    %{facts | status: Status.to_map(status), nodes: nodes, probes: probes}
  end

  defimpl String.Chars do
    def to_string(report), do: @for.text(report)
  end

  defimpl Inspect do
    def inspect(report, _options), do: @for.text(report)
  end
end
