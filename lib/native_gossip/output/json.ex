defmodule NativeGossip.Output.Json do
  @moduledoc false
  # Turns results into JSON, or into plain data for the user's own encoder.

  alias NativeGossip.Output.Words

  @doc """
  Encodes a term, with sorted keys.

      iex> NativeGossip.Output.Json.encode(%{a: [1, nil, true, :b], c: {{10, 0, 0, 5}, 4000}})
      ~S({"a":[1,null,true,"b"],"c":"10.0.0.5:4000"})
  """
  @spec encode(term) :: String.t()
  def encode(term), do: term |> prepare() |> jason()

  # Names come from the network, and some characters beyond ASCII control a terminal.
  defp jason(term), do: Jason.encode!(term, escape: :unicode_safe)

  # Since OTP 26, the order of a map's keys differs from one VM to the next.
  defp prepare(map) when is_map(map) and not is_struct(map) do
    pairs = for {key, value} <- List.keysort(Map.to_list(map), 0), do: {key, prepare(value)}
    %Jason.OrderedObject{values: pairs}
  end

  # Each list is encoded at once, so that a large result never exists twice as terms.
  defp prepare(list) when is_list(list), do: Jason.Fragment.new(jason(Enum.map(list, &prepare/1)))

  defp prepare(text) when is_binary(text),
    do: if(String.valid?(text), do: text, else: inspect(text))

  defp prepare(term) when is_struct(term) or is_tuple(term), do: prepare(plain(term))
  defp prepare(number_or_atom), do: number_or_atom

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
end
