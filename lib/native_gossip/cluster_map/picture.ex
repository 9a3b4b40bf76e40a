defmodule NativeGossip.ClusterMap.Picture do
  @moduledoc false
  # A map as an SVG: numbered nodes on a ring, healthy links faint, and all others bold. Names would be too small on a
  # phone, so they stand in a list beside it.

  import NativeGossip.Output.Html

  alias NativeGossip.ClusterMap
  alias NativeGossip.ClusterMap.{Findings, Outline}

  # With more faulty links, labels would hide each other, and are only tooltips.
  @labelled 4

  @colours [healthy: "#1a7f37", faulty: "#d1242f", lost: "#bf7c00", unknown: "#6e7781"]

  @spec svg(ClusterMap.t(), [ClusterMap.node_map()]) :: NativeGossip.Output.Html.t()
  def svg(map, nodes) do
    count = length(nodes)
    radius = max(140, 5 * count)
    places = Map.new(Enum.with_index(nodes, &{&1.name, place(&2 / count, radius)}))
    {healthy, faults} = map |> links(nodes) |> Enum.split_with(&(elem(&1, 0) == :healthy))
    path = for {:healthy, a, b} <- healthy, do: "M#{point(places[a])}L#{point(places[b])}"
    {width, height} = {radius + 20, if(count > 2, do: radius + 20, else: 30)}
    box = "#{-width} #{-height} #{2 * width} #{2 * height}"

    tag(:svg, [viewBox: box, "text-anchor": "middle", "font-weight": "bold", "font-size": 13], [
      tag(:path, [d: path, stroke: @colours[:healthy], "stroke-width": min(2, 4 / count)], []),
      Enum.map(faults, &fault(&1, places, length(faults) <= @labelled)),
      Enum.with_index(nodes, &dot(&1, &2 + 1, places[&1.name], Outline.condition(map, &1)))
    ])
  end

  defp place(turn, radius) do
    angle = :math.pi() * (1 + 2 * turn)
    {round(radius * :math.cos(angle)), round(radius * :math.sin(angle))}
  end

  defp links(map, nodes) do
    nodes = Enum.reject(nodes, & &1.lost_ms)
    pairs = Map.new(Enum.concat(Findings.matrix(map, nodes, nodes)), &{{&1.from, &1.to}, &1})
    frozen = for %{status: :no_answer, name: name} <- nodes, do: name
    lossy = Enum.filter(map.findings, &(&1.code == :lossy))

    lossy? = fn ends ->
      Enum.any?(lossy, &(ends -- &1.nodes == [] and &1.faulty -- ends == []))
    end

    for {{a, b}, pair} <- pairs, a < b and pair.connected != nil do
      # Heartbeats of a one-way link only pass from the first node to the second.
      case {pair.hearing, pairs[{b, a}].hearing, a in frozen or b in frozen} do
        _ when not pair.connected -> {"not connected", a, b}
        {_, _, true} -> {"no answer", a, b}
        {:deaf, :heard, _} -> {"one way", a, b}
        {:heard, :deaf, _} -> {"one way", b, a}
        {one, other, _} when :deaf in [one, other] -> {"not heard", a, b}
        _heard -> {if(lossy?.([a, b]), do: "lossy", else: :healthy), a, b}
      end
    end
  end

  defp fault({words, a, b}, places, label?) do
    {{x1, y1}, {x2, y2}} = {places[a], places[b]}
    along = &"translate(#{x1 + (x2 - x1) * &1} #{y1 + (y2 - y1) * &1})"
    degrees = round(:math.atan2(y2 - y1, x2 - x1) * 180 / :math.pi())
    dashes = if words == "not connected", do: 6, else: 0
    line = [d: "M#{x1} #{y1}L#{x2} #{y2}", stroke: @colours[:faulty], "stroke-dasharray": dashes]
    arrow = [d: "M10 0L-8 8V-8z", transform: "#{along.(0.8)} rotate(#{degrees})"]
    halo = [stroke: "white", "stroke-width": 7, "paint-order": "stroke"]

    tag(:g, [fill: @colours[:faulty], "stroke-width": if(label?, do: 3, else: 1)], [
      tag(:title, "#{words}: #{a} to #{b}"),
      tag(:path, line, []),
      if(words == "one way", do: tag(:path, arrow, [])),
      if(label?, do: tag(:text, [transform: along.(0.45), dy: 5] ++ halo, words))
    ])
  end

  defp dot(node, number, place, {condition, _words}) do
    radius = if condition == :healthy, do: 12, else: 16

    tag(:g, [transform: "translate(#{point(place)})"], [
      tag(:title, node.name),
      tag(:circle, [r: radius, fill: @colours[condition]], []),
      tag(:text, [y: 5, fill: "white"], number)
    ])
  end

  defp point({x, y}), do: "#{x} #{y}"
end
