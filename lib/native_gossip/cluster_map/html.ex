defmodule NativeGossip.ClusterMap.Html do
  @moduledoc false
  # A map as one HTML page. Names come from the network, so all text goes through `escape/1`.

  alias NativeGossip.ClusterMap
  alias NativeGossip.ClusterMap.{Findings, Text}
  alias NativeGossip.Diagnosis.Rules
  alias NativeGossip.Output.Words

  # 40,000 cells take about 3 MB, which browsers still scroll.
  @drawn 200

  @head """
  <!DOCTYPE html>
  <html lang="en">
  <head>
  <meta charset="utf-8">
  <meta name="viewport" content="width=device-width, initial-scale=1">
  <title>Cluster map</title>
  <style>
  :root { color-scheme: light dark; }
  body { font: 15px/1.45 system-ui, sans-serif; margin: 2rem; }
  h2 { font-size: 1.1rem; margin: 2rem 0 .5rem; }
  div { overflow: auto; max-height: 85vh; }
  table { border-collapse: collapse; font-variant-numeric: tabular-nums; }
  th, td, span { border: 1px solid #8886; padding: .2rem .5rem; text-align: left; white-space: nowrap; }
  th { position: sticky; top: 0; left: 0; background: Canvas; }
  .heard { background: #2da44e44; }
  .lossy { background: #f0a00088; }
  .deaf { background: #e5534baa; }
  .silent, .unknown { background: #8882; }
  .apart { outline: 2px dashed #e5534b; outline-offset: -3px; }
  </style>
  </head>
  """

  @legend """
  <p>Each row shows what a node hears: time since the last heartbeat, interface, loss.</p>
  <p><span class="heard">heard</span> <span class="lossy">lossy</span>
  <span class="deaf">! not heard although it sends</span> <span class="silent">- not heard, ? unknown</span>
  <span>= connected</span> <span class="apart">x not connected</span></p>
  """

  @spec html(ClusterMap.t()) :: String.t()
  def html(map) do
    drawn = Text.choose(map, @drawn)

    findings =
      for {heading, lines} <- Text.sections(map),
          do: [tag("h2", heading), "<ul>", Enum.map(lines, &tag("li", &1)), "</ul>\n"]

    IO.iodata_to_binary([
      [@head, "<body>\n", tag("h1", "Cluster map"), tag("p", Text.summary(map, drawn))],
      findings,
      [tag("h2", "Matrix"), @legend, matrix(map, drawn)],
      [tag("h2", "Nodes"), nodes(map.nodes), "</body>\n</html>\n"]
    ])
  end

  defp matrix(map, nodes) do
    labels = Enum.with_index(nodes, &tag("th", "#{&2 + 1} #{&1.name}"))
    cells = for row <- Findings.matrix(map, nodes, nodes), do: Enum.map(row, &cell/1)
    table(["" | Enum.to_list(1..length(nodes))], Enum.zip_with(labels, cells, &[&1, &2]))
  end

  defp cell(%{hearing: :self}), do: tag("td", "")

  defp cell(pair) do
    hearing =
      if pair.hearing == :heard and Rules.lossy?(pair.link), do: :lossy, else: pair.hearing

    class = if pair.connected == false, do: "#{hearing} apart", else: hearing
    ~s(<td class="#{class}" title="#{escape(pair.to)}">#{escape(Text.cell(pair))}</td>)
  end

  defp nodes(nodes) do
    rows =
      for node <- nodes do
        counts = for known <- [node.hears, node.connected], do: known && Enum.count(known)
        Enum.map([node.name, node.status, node.version | counts], &tag("td", &1 || "?"))
      end

    table(["name", "status", "version", "peers", "connections"], rows)
  end

  defp table(titles, rows) do
    rows = for row <- [Enum.map(titles, &tag("th", &1)) | rows], do: ["<tr>", row, "</tr>\n"]
    ["<div><table>\n", rows, "</table></div>\n"]
  end

  defp tag(name, text), do: "<#{name}>#{escape(text)}</#{name}>"

  defp escape(text) do
    for <<byte <- Words.printable(to_string(text))>>, into: "" do
      if byte in ~c"&<>\"'", do: "&##{byte};", else: <<byte>>
    end
  end
end
