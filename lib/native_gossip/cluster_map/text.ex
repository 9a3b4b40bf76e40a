defmodule NativeGossip.ClusterMap.Text do
  @moduledoc false
  # A map for a terminal, and the parts of it that the HTML page shares.

  import NativeGossip.Output.Words

  alias NativeGossip.ClusterMap
  alias NativeGossip.ClusterMap.Findings

  # What fits a wide terminal: nodes with detailed cells, and nodes with two characters each.
  @detailed 8
  @drawn 64

  # Findings shown for each code. The JSON has all.
  @shown 10

  @signs %{self: ".", deaf: "!", silent: "-", unknown: "?"}
  @legend "x not connected, ! not heard although it sends, - not heard, ? unknown"

  @spec text(ClusterMap.t()) :: String.t()
  def text(map) do
    nodes = choose(map, @drawn)
    labels = Enum.with_index(nodes, &"#{&2 + 1} #{String.slice(printable(&1.name), 0, 40)}")
    matrix = matrix(labels, Findings.matrix(map, nodes, nodes))

    findings =
      for {heading, lines} <- sections(map, &line/1), do: Enum.join([heading | lines], "\n- ")

    Enum.join([summary(map, nodes), matrix | findings], "\n\n")
  end

  @doc "The nodes to draw. If there are too many, the asking node and those with warnings take priority."
  @spec choose(ClusterMap.t(), limit :: pos_integer) :: [ClusterMap.node_map()]
  def choose(map, limit) do
    present = Enum.reject(map.nodes, &(&1.status == :gone))
    warned = for %{level: :warning} = finding <- map.findings, name <- finding.nodes, do: name
    mentions = Enum.frequencies(warned)
    ranked = Enum.sort_by(present, &{&1.name != map.node, -Map.get(mentions, &1.name, 0)})
    present -- Enum.drop(ranked, limit)
  end

  @spec summary(ClusterMap.t(), drawn :: [ClusterMap.node_map()]) :: String.t()
  def summary(map, drawn) do
    present = Enum.count(map.nodes, &(&1.status != :gone))
    answered = Enum.count(map.nodes, &(&1.status == :answered))
    drawn = if length(drawn) < present, do: ", #{length(drawn)} drawn"

    printable(
      "#{map.topology}: #{count(present, "node")}, #{answered} answered#{drawn}. " <>
        "Asked by #{map.node}, #{DateTime.truncate(map.at, :second)}"
    )
  end

  @doc "The findings as headings with lines."
  @spec sections(ClusterMap.t(), (ClusterMap.finding() -> term)) :: [{String.t(), list}, ...]
  def sections(map, line) do
    {warnings, notes} = Enum.split_with(map.findings, &(&1.level == :warning))

    first =
      if warnings == [],
        do: {"Nothing wrong found.", []},
        else: section("finding", warnings, line)

    if notes == [], do: [first], else: [first, section("note", notes, line)]
  end

  defp section(noun, findings, line) do
    lines =
      for alike <- Enum.chunk_by(findings, & &1.code) do
        {shown, rest} = Enum.split(alike, @shown)
        Enum.map(shown, line) ++ if(rest == [], do: [], else: ["and #{length(rest)} more"])
      end

    {"#{count(length(findings), noun)}:", Enum.concat(lines)}
  end

  @spec line(ClusterMap.finding()) :: String.t()
  def line(%{seen_by: []} = finding), do: finding.sentence
  def line(finding), do: "on #{list(finding.seen_by)}: #{finding.sentence}"

  defp matrix(labels, rows) when length(rows) <= @detailed do
    numbers = Enum.map(1..length(rows), &to_string/1)
    body = for {label, row} <- Enum.zip(labels, rows), do: [label | Enum.map(row, &cell/1)]

    Enum.join(columns([["" | numbers] | body]), "\n") <>
      "\n\nEach row shows what a node hears: time since the last heartbeat, interface, loss.\n" <>
      "= connected, #{@legend}"
  end

  defp matrix(labels, rows) do
    # Numbers are written downwards.
    numbers = for n <- 1..length(rows), do: String.graphemes(String.pad_leading("#{n}", 2))
    head = Enum.zip_with(numbers, &["", Enum.join(&1, " ")])
    body = for {label, row} <- Enum.zip(labels, rows), do: [label, Enum.map_join(row, &brief/1)]

    Enum.join(columns(head ++ body), "\n") <>
      "\n\nEach row shows what a node hears: 0 to 9 tenths lost, o loss unknown,\n#{@legend}"
  end

  defp cell(%{hearing: :self}), do: @signs.self
  defp cell(%{connected: nil} = pair), do: hearing(pair)
  defp cell(pair), do: "#{if pair.connected, do: "=", else: "x"} #{hearing(pair)}"

  defp hearing(%{hearing: :heard, link: link}) do
    parts = [
      String.replace(span(link.heard_ms), " ", ""),
      link.interface,
      link.loss && "#{round(link.loss)}%"
    ]

    parts |> Enum.reject(&is_nil/1) |> Enum.join(" ") |> printable()
  end

  defp hearing(pair), do: @signs[pair.hearing]

  defp brief(%{connected: false} = pair) when pair.hearing != :self, do: sign(pair) <> "x"
  defp brief(pair), do: sign(pair) <> " "

  defp sign(%{hearing: :heard, link: %{loss: nil}}), do: "o"
  defp sign(%{hearing: :heard, link: %{loss: loss}}), do: "#{min(round(loss / 10), 9)}"
  defp sign(pair), do: @signs[pair.hearing]
end
