defmodule NativeGossip.Output.Html do
  @moduledoc false
  # Builds HTML and SVG. Names come from the network, so everything that isn't an element is
  # escaped.

  alias NativeGossip.Output.Words

  @type t :: {:safe, iodata}

  @spec tag(atom, attributes :: keyword, content :: term) :: {:safe, [iodata, ...]}
  def tag(name, attributes \\ [], content) do
    attributes = for {key, value} <- attributes, do: [" #{key}=\"", render(value), ?"]
    {:safe, ["<#{name}", attributes, ">", render(content), "</#{name}>"]}
  end

  @spec table(titles :: list, rows :: [list]) :: t
  def table(titles, rows) do
    rows = for row <- rows, do: tag(:tr, Enum.map(row, &tag(:td, &1)))
    table = tag(:table, [class: "table"], [tag(:tr, Enum.map(titles, &tag(:th, &1))) | rows])
    tag(:div, [class: "table-responsive text-nowrap"], table)
  end

  @spec render(content :: term) :: iodata
  def render({:safe, html}), do: html
  def render(list) when is_list(list), do: Enum.map(list, &render/1)

  def render(text) do
    String.replace(Words.printable("#{text}"), ~w(& < > " '), &entity/1)
  end

  defp entity(<<byte>>), do: "&##{byte};"
end
