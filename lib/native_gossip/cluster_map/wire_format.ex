defmodule NativeGossip.ClusterMap.WireFormat do
  @moduledoc false
  # Writes and reads the data that nodes of different versions exchange. It contains only maps
  # with string keys, lists, strings, numbers and booleans. A reader ignores unknown keys, and
  # treats a value of the wrong type as missing.

  alias NativeGossip.Output.Findings.Table

  @typedoc """
  The type of a value. When a list of records is read, records that lack their first field are
  dropped.
  """
  @type t ::
          :string
          | :integer
          | :number
          | :boolean
          | :count
          | :code
          | :level
          | {:list, t}
          | {:record, [{atom, t}]}

  # The asking node holds the answers of the whole cluster in memory, so lists and strings are
  # limited.
  @max_items 1_024
  @max_text 600

  @codes Map.new(Table.codes(:all), &{Atom.to_string(&1), &1})

  @doc "The number of items that are read from a list."
  @spec max_items() :: 1_024
  def max_items, do: @max_items

  @spec write(t, term) :: term
  def write({:record, fields}, record) do
    for {field, type} <- fields, Map.get(record, field) != nil, into: %{} do
      {Atom.to_string(field), write(type, Map.fetch!(record, field))}
    end
  end

  def write({:list, type}, values), do: Enum.map(values, &write(type, &1))
  def write(type, value) when type in [:string, :code, :level], do: to_string(value)
  def write(_number_or_boolean, value), do: value

  @doc """
  Reads a value of the given type. A missing or invalid value becomes `[]` for a list, 0 for a
  count, false for a boolean, `:fault` for a code, `:warning` for a level, and nil otherwise.
  """
  @spec read(t, term) :: term
  def read({:record, fields}, %{} = given) do
    Map.new(fields, fn {field, type} ->
      {field, read(type, Map.get(given, Atom.to_string(field)))}
    end)
  end

  # Unlike `is_list/1`, this guard also fails for an improper list.
  def read({:list, type}, given) when length(given) >= 0 do
    given
    |> Enum.take(@max_items)
    |> Enum.map(&read(type, &1))
    |> Enum.filter(&usable?(type, &1))
  end

  def read({:list, _type}, _given), do: []

  def read(:string, given) when byte_size(given) > @max_text do
    String.slice(given, 0, @max_text)
  end

  def read(:string, given) when is_binary(given), do: given
  def read(:integer, given) when is_integer(given), do: given
  def read(:number, given) when is_number(given), do: given
  def read(:boolean, given), do: given == true
  def read(:count, given) when is_integer(given), do: given
  def read(:count, _given), do: 0
  def read(:code, given), do: Map.get(@codes, given, :fault)
  def read(:level, "info"), do: :info
  def read(:level, _given), do: :warning
  def read(_type, _wrong), do: nil

  defp usable?(_type, nil), do: false
  defp usable?({:record, [{first, _type} | _rest]}, record), do: record[first] != nil
  defp usable?(_type, _value), do: true
end
