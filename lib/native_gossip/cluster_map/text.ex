defmodule NativeGossip.ClusterMap.Text do
  @moduledoc false
  # A map for a terminal: a row for each node, then the findings.

  import NativeGossip.Output.Words

  alias NativeGossip.ClusterMap
  alias NativeGossip.ClusterMap.{Findings, Outline}

  @titles ["node", "connected to", "hears", "on", "worst loss", ""]

  @spec text(ClusterMap.t()) :: String.t()
  def text(map) do
    nodes = Outline.nodes(map)
    matrix = Findings.matrix(map, nodes, Enum.reject(map.nodes, &(&1.status == :gone)))
    table = columns([@titles | Enum.zip_with(nodes, matrix, &row(map, &1, &2))])

    findings =
      for {heading, items} <- Outline.sections(map),
          do: Enum.join([heading | Enum.map(items, &line/1)], "\n- ")

    Enum.join([Outline.summary(map), Enum.join(table, "\n") | findings], "\n\n")
  end

  defp row(map, node, pairs) do
    pairs = Enum.reject(pairs, &(&1.hearing == :self))
    links = for %{hearing: :heard, link: link} <- pairs, do: link
    interfaces = for %{interface: name} <- links, name, uniq: true, do: name
    losses = for %{loss: loss} <- links, loss, do: loss

    [
      String.slice(printable(node.name), 0, 40),
      which(pairs, & &1.connected),
      if(node.hears, do: which(pairs, &(&1.hearing == :heard)), else: "unknown"),
      if(interfaces == [], do: "", else: list(interfaces)),
      if(losses == [], do: "", else: "#{round(Enum.max(losses))} %"),
      elem(Outline.condition(map, node), 1)
    ]
  end

  defp which(pairs, included?) do
    case Enum.split_with(pairs, included?) do
      {[], _all} -> "none"
      {_all, []} -> "all"
      {_others, [one]} -> "all but #{String.slice(printable(one.to), 0, 40)}"
      {some, _others} -> "#{length(some)} of #{length(pairs)}"
    end
  end

  defp line(%{} = finding), do: Outline.seen_by(finding) <> finding.sentence
  defp line(text), do: text
end
