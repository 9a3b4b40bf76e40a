defmodule NativeGossip.Output.Json do
  @moduledoc false
  # A small JSON encoder for the doctor's report and the cluster map. Elixir only includes one
  # since 1.18, and these two uses don't justify a dependency.

  alias NativeGossip.Output.Words

  @doc """
  Encodes a term, with sorted keys.

      iex> NativeGossip.Output.Json.encode(%{a: [1, nil, true, :b], c: {{10, 0, 0, 5}, 4000}})
      ~S({"a":[1,null,true,"b"],"c":"10.0.0.5:4000"})
  """
  @spec encode(term) :: String.t()
  def encode(term), do: term |> plain() |> to_iodata() |> IO.iodata_to_binary()

  @doc """
  Prepares a term for any encoder: structs become maps, addresses strings, and other tuples lists.
  """
  @spec plain(term) :: term
  def plain(%_{} = struct), do: struct |> Map.from_struct() |> plain()
  def plain(%{} = map), do: Map.new(map, fn {key, value} -> {key, plain(value)} end)
  def plain(list) when is_list(list), do: Enum.map(list, &plain/1)

  # The field `wanted` of a fault: an entry of `multicast_if`, which names an interface or gives
  # its address.
  def plain({by, interface}) when by in [:name, :address], do: plain(interface)

  def plain({ip, port}) when is_tuple(ip) and is_integer(port), do: Words.address({ip, port})

  def plain(tuple) when is_tuple(tuple) do
    if :inet.is_ip_address(tuple), do: Words.address(tuple), else: plain(Tuple.to_list(tuple))
  end

  def plain(other), do: other

  defp to_iodata(nil), do: "null"
  defp to_iodata(simple) when is_boolean(simple) or is_number(simple), do: to_string(simple)
  defp to_iodata(atom) when is_atom(atom), do: to_iodata(Atom.to_string(atom))

  defp to_iodata(list) when is_list(list) do
    [?[, Enum.map_intersperse(list, ?,, &to_iodata/1), ?]]
  end

  defp to_iodata(%{} = map) do
    pairs = for {key, value} <- Enum.sort(map), do: [to_iodata("#{key}"), ?:, to_iodata(value)]
    [?{, Enum.intersperse(pairs, ?,), ?}]
  end

  defp to_iodata(text) when is_binary(text) do
    if String.valid?(text) do
      escaped = for <<character::utf8 <- text>>, into: "", do: escape(character)
      [?", escaped, ?"]
    else
      to_iodata(inspect(text))
    end
  end

  defp escape(character) when character in [?", ?\\], do: <<?\\, character>>

  # Control characters, and U+2028 and U+2029, which JavaScript takes for line breaks.
  defp escape(character)
       when character < 32 or character in 127..159 or character in [0x2028, 0x2029] do
    "\\u" <> Base.encode16(<<character::16>>)
  end

  defp escape(character), do: <<character::utf8>>
end
