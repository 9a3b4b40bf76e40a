defmodule NativeGossip.ClusterMap.Html do
  @moduledoc false
  # A map as HTML: findings, picture, peers. It uses the class names of Bootstrap, which
  # LiveDashboard has.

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
  body { font: 15px/1.45 system-ui, sans-serif; margin: 2rem auto; padding: 0 1rem; \
  max-width: 70rem; }
  h5 { font-size: 1.1rem; margin: 1.5rem 0 .5rem; }
  th, td { padding: .2rem 1.5rem .2rem 0; text-align: left; }
  .alert { padding: .5rem 1rem; margin: .5rem 0; background: #eef1f4; }
  .alert-danger { background: #ffe0e0; }
  .row { display: flex; flex-wrap: wrap; } .col-lg-5, .col-lg-7 { flex: 1 1 20rem; } \
  .col-sm-6 { width: 16rem; }
  .text-break { overflow-wrap: anywhere; } .table-responsive { overflow-x: auto; } \
  .text-nowrap { white-space: nowrap; }
  </style>
  """

  @spec html(ClusterMap.t()) :: String.t()
  def html(map) do
    rows = Enum.map(map.nodes, &[&1.name, &1.status, &1.version])

    content = [
      body(map, Outline.nodes(map)),
      tag(:h5, "Nodes"),
      table(~w(node status version), rows)
    ]

    IO.iodata_to_binary([@head, render(content), "</html>\n"])
  end

  @doc "The findings, the picture, and the peers of these nodes."
  @spec body(ClusterMap.t(), [ClusterMap.node_map()]) :: NativeGossip.Output.Html.t()
  def body(map, nodes) do
    {[verdict | _other_headings], findings} = Enum.unzip(Outline.sections(map))

    tag(:div, [class: "text-break"], [
      tag(:h5, verdict),
      findings |> Enum.concat() |> Enum.map(&finding/1),
      tag(:div, [class: "card p-3 mb-4"], [tag(:p, Outline.summary(map)), picture(map)]),
      Enum.map(nodes, &peers/1)
    ])
  end

  defp finding(%{} = finding) do
    class = if finding.level == :warning, do: "alert alert-danger", else: "alert alert-secondary"
    seen = "#{Outline.seen_by(finding)}[#{finding.code}] #{finding.seen}"
    tag(:div, [class: class], [tag(:div, seen), tag(:strong, finding.fix)])
  end

  defp finding(text), do: tag(:p, text)

  defp picture(map) do
    nodes = Outline.nodes(map)

    tag(:div, [class: "row"], [
      tag(:div, [class: "col-lg-5"], Picture.svg(map, nodes)),
      tag(:div, [class: "col-lg-7"], legend(map, nodes))
    ])
  end

  # The picture only numbers its nodes, and this legend gives the name for each number. Nodes that
  # need attention come first.
  defp legend(map, nodes) do
    entries =
      for {node, number} <- Enum.with_index(nodes, 1) do
        {condition, remark} = Outline.condition(map, node)
        %{label: "#{number}. #{node.name}", condition: condition, remark: remark}
      end

    {troubled, others} = Enum.split_with(entries, &(&1.condition in [:faulty, :lost]))

    [
      Enum.map(troubled, &tag(:p, tag(:strong, "#{&1.label} #{&1.remark}"))),
      tag(:div, [class: "row"], Enum.map(others, &tag(:div, [class: "col-sm-6"], &1.label))),
      unknown_links(nodes)
    ]
  end

  defp unknown_links(nodes) do
    if Enum.count(nodes, &(&1.connected == nil and &1.lost_ms == nil)) >= 2,
      do: tag(:p, "Grey links are unknown, because neither node reported its connections."),
      else: []
  end

  defp peers(%{hears: nil}), do: []

  defp peers(node) do
    rows =
      for {name, link} <- Enum.sort(node.hears) do
        [name, link.state, ago(link.heard_ms), link.address, link.interface, percent(link.loss)]
      end

    [
      tag(:h5, "Peers of #{node.name}"),
      tag(:div, [class: "card mb-4"], table(~w(name state heard from interface lost), rows))
    ]
  end

  defp ago(nil), do: ""
  defp ago(ms), do: "#{Words.span(ms)} ago"

  defp percent(nil), do: ""
  defp percent(loss), do: "#{round(loss)} %"
end
