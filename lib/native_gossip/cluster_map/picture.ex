defmodule NativeGossip.ClusterMap.Picture do
  @moduledoc false
  # A map as an SVG: the nodes on a ring, healthy links faint, and all others bold and labelled.

  import NativeGossip.Output.Html

  alias NativeGossip.ClusterMap
  alias NativeGossip.ClusterMap.Findings

  # With more nodes, names point outwards. With more faults, labels would hide each other and become tooltips.
  @few 10

  @green "#2da44e"
  @red "#d1242f"

  @spec svg(ClusterMap.t(), [ClusterMap.node_map()]) :: NativeGossip.Output.Html.t()
  def svg(map, nodes) do
    # By name, so that a node keeps its place when it fails.
    {nodes, count} = {Enum.sort_by(nodes, & &1.name), length(nodes)}
    radius = max(140, 4 * count)

    places =
      Map.new(Enum.with_index(nodes), fn {node, n} -> {node.name, place(n / count, radius)} end)

    pairs = Map.new(Enum.concat(Findings.matrix(map, nodes, nodes)), &{{&1.from, &1.to}, &1})
    lossy = for %{code: :lossy} = f <- map.findings, by <- f.seen_by, do: {by, List.last(f.nodes)}
    links = for {{a, b}, pair} <- pairs, a < b, do: link(pair, pairs[{b, a}], lossy)
    healthy = for {:healthy, a, b} <- links, do: "M#{point(places[a])}L#{point(places[b])}"
    faults = Enum.filter(links, &is_binary(elem(&1, 0)))

    {width, height} =
      {radius + 280,
       if(count > @few, do: radius + 200, else: min(radius + 30, 20 * count * count))}

    box = "#{-width} #{-height} #{2 * width} #{2 * height}"

    tag(:svg, [viewBox: box, width: "100%", height: 2 * height, "font-size": 14], [
      tag(:path, [d: healthy, stroke: @green, "stroke-width": min(2, 5 / count)], []),
      Enum.map(faults, &fault(&1, places, length(faults) <= @few)),
      Enum.map(nodes, &dot(&1, places[&1.name], count > @few))
    ])
  end

  defp place(turn, radius) do
    angle = :math.pi() * (1 + 2 * turn)
    {round(radius * :math.cos(angle)), round(radius * :math.sin(angle))}
  end

  # Heartbeats of a one-way link only pass from the first node to the second.
  defp link(%{from: a, to: b} = pair, back, lossy) do
    case {pair.connected, pair.hearing, back.hearing} do
      {nil, _, _} -> {:unknown, a, b}
      {false, _, _} -> {"not connected", a, b}
      {_, :deaf, :heard} -> {"one way", a, b}
      {_, :heard, :deaf} -> {"one way", b, a}
      {_, one, other} when :deaf in [one, other] -> {"not heard", a, b}
      _heard -> {if({a, b} in lossy or {b, a} in lossy, do: "lossy", else: :healthy), a, b}
    end
  end

  defp fault({words, a, b}, places, label?) do
    {{x1, y1}, {x2, y2}} = {places[a], places[b]}
    along = &"translate(#{x1 + (x2 - x1) * &1} #{y1 + (y2 - y1) * &1})"

    line = [
      d: "M#{x1} #{y1}L#{x2} #{y2}",
      stroke: @red,
      "stroke-width": if(label?, do: 4, else: 1.5)
    ]

    arrow = [
      d: "M12 0L-10 10V-10z",
      transform: "#{along.(0.8)} rotate(#{degrees(x2 - x1, y2 - y1)})"
    ]

    halo = [
      stroke: "white",
      "stroke-width": 9,
      "stroke-linejoin": "round",
      "paint-order": "stroke"
    ]

    tag(:g, [fill: @red, "text-anchor": "middle", "font-weight": "bold"], [
      tag(:title, "#{words}: #{a} to #{b}"),
      tag(:path, ["stroke-dasharray": if(words == "not connected", do: 8, else: 0)] ++ line, []),
      if(words == "one way", do: tag(:path, arrow, [])),
      if(label?, do: tag(:text, [transform: along.(0.45), dy: 5] ++ halo, words))
    ])
  end

  defp dot(node, {x, y} = place, outwards?) do
    {anchor, side} = if x < 0, do: {"end", -1}, else: {"start", 1}
    turn = if outwards?, do: degrees(side * x, side * y), else: 0
    colour = if node.status in [:answered, :stock_or_none, :no_topology], do: @green, else: @red

    tag(:g, [transform: "translate(#{point(place)}) rotate(#{turn})"], [
      tag(:title, node.name),
      tag(:circle, [r: 8, fill: colour], []),
      tag(:text, [x: 14 * side, y: 5, "text-anchor": anchor], String.slice(node.name, 0, 36))
    ])
  end

  defp point({x, y}), do: "#{x} #{y}"
  defp degrees(x, y), do: round(:math.atan2(y, x) * 180 / :math.pi())
end
