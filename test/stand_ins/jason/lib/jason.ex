defmodule Jason.Fragment do
  @moduledoc "JSON that is already encoded."
  defstruct [:json]

  def new(json), do: %__MODULE__{json: json}
end

defmodule Jason.OrderedObject do
  @moduledoc "An object whose keys keep their order."
  defstruct values: []
end

defmodule Jason do
  @moduledoc """
  Stands in for Jason's encoder. Like that, it raises on a tuple, another struct or invalid UTF-8.
  It always escapes as with `escape: :unicode_safe`.
  """

  def encode!(term, _options \\ []), do: IO.iodata_to_binary(value(term))

  defp value(nil), do: "null"
  defp value(simple) when is_boolean(simple) or is_number(simple), do: to_string(simple)
  defp value(atom) when is_atom(atom), do: value(Atom.to_string(atom))
  defp value(text) when is_binary(text), do: [?", Enum.map(to_charlist(text), &escape/1), ?"]
  defp value(list) when is_list(list), do: [?[, Enum.map_intersperse(list, ?,, &value/1), ?]]
  defp value(%Jason.Fragment{json: json}), do: json
  defp value(%Jason.OrderedObject{values: pairs}), do: object(pairs)
  defp value(map) when is_map(map) and not is_struct(map), do: object(map)

  defp object(pairs) do
    pair = fn {key, value} -> [value("#{key}"), ?:, value(value)] end
    [?{, Enum.map_intersperse(pairs, ?,, pair), ?}]
  end

  defp escape(character) when character in [?", ?\\], do: [?\\, character]
  defp escape(character) when character in 32..127, do: character

  defp escape(character) do
    for <<(unit::binary-2 <- <<character::utf16>>)>>, do: ["\\u", Base.encode16(unit)]
  end
end
