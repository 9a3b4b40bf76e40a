defmodule NativeGossip.Util.SharedTable do
  @moduledoc false
  # Reads and writes a public ETS table whose owner may stop at any moment. Writes are then
  # ignored, and the table reads as empty.

  @doc "Stores a value. A table that has `max_rows` is emptied first."
  @spec put(:ets.table(), key :: term, value :: term, max_rows :: pos_integer | :infinity) :: :ok
  def put(table, key, value, max_rows \\ :infinity) do
    if :ets.info(table, :size) >= max_rows, do: :ets.delete_all_objects(table)
    true = :ets.insert(table, {key, value})
    :ok
  rescue
    ArgumentError -> :ok
  end

  @spec get(:ets.table(), key :: term) :: term
  def get(table, key), do: value(rows(fn -> :ets.lookup(table, key) end))

  @doc "Like `get/2`, but also removes the value."
  @spec take(:ets.table(), key :: term) :: term
  def take(table, key), do: value(rows(fn -> :ets.take(table, key) end))

  @spec to_list(:ets.table()) :: [tuple]
  def to_list(table), do: rows(fn -> :ets.tab2list(table) end)

  defp value([{_key, value}]), do: value
  defp value([]), do: nil

  defp rows(read) do
    read.()
  rescue
    ArgumentError -> []
  end
end
