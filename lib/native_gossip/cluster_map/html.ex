defmodule NativeGossip.ClusterMap.Html do
  @moduledoc false
  # A map as HTML: findings, picture, peers. It uses the class names of Bootstrap, which LiveDashboard has.

  import NativeGossip.Output.Html

  alias NativeGossip.ClusterMap
  alias NativeGossip.ClusterMap.{Outline, Picture}
  alias NativeGossip.Output.Words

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
  .row { display: flex; flex-wrap: wrap; } .col-lg-5, .col-lg-7 { flex: 1 1 20rem; } .col-sm-6 { width: 16rem; }
  .text-break { overflow-wrap: anywhere; } .table-responsive { overflow-x: auto; } .text-nowrap { white-space: nowrap; }
  </style>
  """

  @spec html(ClusterMap.t()) :: String.t()
  def html(map) do
    nodes = table(~w(node status version), for(n <- map.nodes, do: [n.name, n.status, n.version]))
    content = [body(map, Outline.nodes(map)), tag(:h5, "Nodes"), nodes]
    IO.iodata_to_binary([@head, render(content), "</html>\n"])
  end

  @doc "The findings, the picture, and the peers of these nodes."
  @spec body(ClusterMap.t(), [ClusterMap.node_map()]) :: NativeGossip.Output.Html.t()
  def body(map, nodes) do
    [{verdict, _warnings} | _notes] = sections = Outline.sections(map)

    tag(:div, [class: "text-break"], [
      tag(:h5, verdict),
      for({_heading, items} <- sections, do: Enum.map(items, &finding/1)),
      tag(:div, [class: "card p-3 mb-4"], [tag(:p, Outline.summary(map)), picture(map)]),
      for(%{hears: %{}} = node <- nodes, do: [tag(:h5, "Peers of #{node.name}"), peers(node)])
    ])
  end

  defp finding(%{} = finding) do
    class = if finding.level == :warning, do: "alert alert-danger", else: "alert alert-secondary"
    seen = "#{Outline.seen_by(finding)}[#{finding.code}] #{finding.seen}"
    tag(:div, [class: class], [tag(:div, seen), tag(:strong, finding.fix)])
  end

  defp finding(text), do: tag(:p, text)

  # Nodes that need attention come first.
  defp picture(map) do
    nodes = Outline.nodes(map)
    numbered = Enum.with_index(nodes, &{"#{&2 + 1}. #{&1.name}", Outline.condition(map, &1)})
    {trouble, rest} = Enum.split_with(numbered, fn {_, {kind, _}} -> kind in [:faulty, :lost] end)
    trouble = for {name, {_kind, words}} <- trouble, do: tag(:p, tag(:strong, "#{name} #{words}"))
    rest = for {name, _condition} <- rest, do: tag(:div, [class: "col-sm-6"], name)

    tag(:div, [class: "row"], [
      tag(:div, [class: "col-lg-5"], Picture.svg(map, nodes)),
      tag(:div, [class: "col-lg-7"], [trouble, tag(:div, [class: "row"], rest)])
    ])
  end

  defp peers(node) do
    rows =
      for {name, link} <- Enum.sort(node.hears) do
        heard = link.heard_ms && "#{Words.span(link.heard_ms)} ago"
        lost = link.loss && "#{round(link.loss)} %"
        [name, link.state, heard, link.address, link.interface, lost]
      end

    tag(:div, [class: "card mb-4"], table(~w(name state heard from interface lost), rows))
  end
end
