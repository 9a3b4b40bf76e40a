defmodule NativeGossip.ClusterMap.Html do
  @moduledoc false
  # A map as HTML: findings, picture, peers. It uses the class names of Bootstrap, which LiveDashboard has.

  import NativeGossip.Output.Html

  alias NativeGossip.ClusterMap
  alias NativeGossip.ClusterMap.{Picture, Text}
  alias NativeGossip.Output.Words

  # Nodes in the picture. The tables of their peers have 40,000 rows, which browsers still open.
  @drawn 200

  @head """
  <!DOCTYPE html>
  <html lang="en">
  <meta charset="utf-8">
  <meta name="viewport" content="width=device-width, initial-scale=1">
  <title>Cluster map</title>
  <style>
  body { font: 15px/1.45 system-ui, sans-serif; margin: 2rem auto; padding: 0 1rem; max-width: 70rem; }
  h5 { font-size: 1.1rem; margin: 1.5rem 0 .5rem; }
  th, td { padding: .2rem 1.5rem .2rem 0; text-align: left; }
  .alert { padding: .5rem 1rem; margin: .5rem 0; background: #eef1f4; }
  .alert-danger { background: #ffe0e0; }
  </style>
  """

  @spec html(ClusterMap.t()) :: String.t()
  def html(map) do
    nodes = table(~w(node status version), for(n <- map.nodes, do: [n.name, n.status, n.version]))
    drawn = Text.choose(map, @drawn)

    IO.iodata_to_binary([@head, render([body(map, drawn), tag(:h5, "Nodes"), nodes]), "</html>\n"])
  end

  @doc "The findings, the picture, and the peers of these nodes."
  @spec body(ClusterMap.t(), [ClusterMap.node_map()]) :: [term, ...]
  def body(map, nodes) do
    drawn = Text.choose(map, @drawn)
    [{verdict, warnings} | notes] = Text.sections(map, &finding/1)

    [
      [tag(:h5, verdict), warnings, Enum.map(notes, &elem(&1, 1))],
      tag(:div, [class: "card p-3 mb-4"], [Text.summary(map, drawn), Picture.svg(map, drawn)]),
      for(%{hears: %{}} = node <- nodes, do: [tag(:h5, "Peers of #{node.name}"), peers(node)])
    ]
  end

  defp finding(finding) do
    class = if finding.level == :warning, do: "alert alert-danger", else: "alert alert-secondary"
    seen = Text.line(%{finding | sentence: "[#{finding.code}] #{finding.seen}"})
    tag(:div, [class: class], [tag(:div, seen), tag(:strong, finding.fix)])
  end

  defp peers(node) do
    rows =
      for {name, link} <- Enum.sort(node.hears) do
        heard = link.heard_ms && "#{Words.span(link.heard_ms)} ago"

        [
          name,
          link.state,
          heard,
          link.address,
          link.interface,
          link.loss && "#{round(link.loss)} %"
        ]
      end

    tag(
      :div,
      [class: "card table-responsive mb-4"],
      table(~w(name state heard from interface lost), rows)
    )
  end
end
