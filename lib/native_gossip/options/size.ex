defmodule NativeGossip.Options.Size do
  @moduledoc false
  # Limits on the size of what users pass. A size is checked before the contents, because reading
  # those could take seconds, or fill the VM's memory or its table of atoms.

  # 256 seeds with the longest names take 68 kB.
  @max_bytes 100_000

  # There are about 25 options.
  @max_options 256

  @doc """
  Describes a value that is too large, or returns nil. A list may have `max_entries`.

      iex> NativeGossip.Options.Size.excess(~w(a b c), 2)
      "3 entries, where 2 are allowed"
  """
  @spec excess(value :: term, max_entries :: pos_integer | :infinity) :: String.t() | nil
  def excess(value, max_entries \\ :infinity)
  def excess(list, max) when length(list) > max, do: entries(length(list), max)

  # Printing a number takes quadratic time.
  def excess(number, _max) when is_integer(number) and abs(number) > 0xFFFF_FFFF_FFFF_FFFF,
    do: "a number of over 64 bits"

  def excess(value, _max) do
    bytes = if is_binary(value), do: byte_size(value), else: :erlang.external_size(value)
    if bytes > @max_bytes, do: "a value of #{bytes} bytes, where #{@max_bytes} are allowed"
  end

  @doc "Describes a term that isn't a keyword list of a sensible length, or returns nil."
  @spec not_options(term) :: String.t() | nil
  def not_options(list) when length(list) > @max_options, do: entries(length(list), @max_options)
  def not_options(term), do: if(not Keyword.keyword?(term), do: "another kind of term")

  defp entries(count, max), do: "#{count} entries, where #{max} are allowed"
end
