defmodule NativeGossip.ClusterMap.Picture do
  @moduledoc false
  # A map as an SVG: numbered nodes on a ring, healthy and unknown links faint, and all others
  # bold. Names would be too small on a phone, so they stand in a list beside it.

  import NativeGossip.Output.Html

  alias NativeGossip.ClusterMap
  alias NativeGossip.ClusterMap.{Edges, Outline}

  # The most faulty links that get a text label. With more of them, the labels would overlap, so
  # the links only get tooltips.
  @max_labels 4

  @margin 20

  @colours [healthy: "#1a7f37", faulty: "#d1242f", lost: "#bf7c00", unknown: "#6e7781"]

  @labels [
    not_connected: "not connected",
    no_answer: "no answer",
    one_way: "one way",
    not_heard: "not heard",
    lossy: "lossy"
  ]

  @spec svg(ClusterMap.t(), [ClusterMap.node_map()]) :: NativeGossip.Output.Html.t()
  def svg(map, nodes) do
    count = length(nodes)
    radius = max(140, 5 * count)
    points = ring(nodes, radius)
    {healthy, others} = map |> Edges.between(nodes) |> Enum.split_with(&(&1.state == :healthy))
    {unknown, faulty} = Enum.split_with(others, &(&1.state == :unknown))
    labelled? = length(faulty) <= @max_labels

    dots =
      for {node, number} <- Enum.with_index(nodes, 1) do
        {condition, _remark} = Outline.condition(map, node)
        dot(node.name, number, points[node.name], condition)
      end

    attributes = [
      viewBox: view_box(radius, count),
      "text-anchor": "middle",
      "font-weight": "bold",
      "font-size": 13
    ]

    tag(:svg, attributes, [
      faint_edges(healthy, :healthy, points),
      faint_edges(unknown, :unknown, points),
      Enum.map(faulty, &faulty_edge(&1, points, labelled?)),
      dots
    ])
  end

  # The first node is on the left, and the centre is at 0, 0.
  defp ring(nodes, radius) do
    count = length(nodes)

    for {node, index} <- Enum.with_index(nodes), into: %{} do
      angle = :math.pi() * (1 + 2 * (index / count))
      {node.name, {round(radius * :math.cos(angle)), round(radius * :math.sin(angle))}}
    end
  end

  # One or two nodes lie on a horizontal line.
  defp view_box(radius, count) do
    half_width = radius + @margin
    half_height = if count > 2, do: half_width, else: 30
    "#{-half_width} #{-half_height} #{2 * half_width} #{2 * half_height}"
  end

  # Draws all edges of one state as a single SVG path, because 200 nodes have 20,000 edges.
  defp faint_edges([], _state, _points), do: []

  defp faint_edges(edges, state, points) do
    path = Enum.map(edges, &line(points[&1.from], points[&1.to]))
    width = min(2, 4 / map_size(points))
    tag(:path, [d: path, stroke: @colours[state], "stroke-width": width], tag(:title, state))
  end

  defp faulty_edge(edge, points, labelled?) do
    from = points[edge.from]
    to = points[edge.to]
    words = @labels[edge.state]
    dashes = if edge.state == :not_connected, do: 6, else: 0

    tag(:g, [fill: @colours[:faulty], "stroke-width": if(labelled?, do: 3, else: 1)], [
      tag(:title, "#{words}: #{edge.from} to #{edge.to}"),
      tag(:path, [d: line(from, to), stroke: @colours[:faulty], "stroke-dasharray": dashes], []),
      if(edge.state == :one_way, do: arrow(from, to), else: []),
      if(labelled?, do: label(words, from, to), else: [])
    ])
  end

  defp arrow({x1, y1} = from, {x2, y2} = to) do
    degrees = round(:math.atan2(y2 - y1, x2 - x1) * 180 / :math.pi())
    transform = "#{move_along(from, to, 0.8)} rotate(#{degrees})"
    tag(:path, [d: "M10 0L-8 8V-8z", transform: transform], [])
  end

  defp label(words, from, to) do
    halo = [stroke: "white", "stroke-width": 7, "paint-order": "stroke"]
    tag(:text, [transform: move_along(from, to, 0.45), dy: 5] ++ halo, words)
  end

  defp dot(name, number, {x, y}, condition) do
    radius = if condition == :healthy, do: 12, else: 16

    tag(:g, [transform: "translate(#{x} #{y})"], [
      tag(:title, name),
      tag(:circle, [r: radius, fill: @colours[condition]], []),
      tag(:text, [y: 5, fill: "white"], number)
    ])
  end

  defp line({x1, y1}, {x2, y2}), do: "M#{x1} #{y1}L#{x2} #{y2}"

  defp move_along({x1, y1}, {x2, y2}, fraction) do
    "translate(#{x1 + (x2 - x1) * fraction} #{y1 + (y2 - y1) * fraction})"
  end
end
