defmodule NativeGossip.Options.Size do
  @moduledoc false
  # Limits on the size of what users pass. A size is checked before the contents, because reading
  # those could take seconds, or fill the VM's memory or its table of atoms.

  # 256 seeds with the longest names take 68 kB.
  @max_bytes 100_000

  # There are about 25 options.
  @max_options 256

  @doc "Describes a value that is too large, or returns nil."
  @spec excess(value :: term) :: String.t() | nil
  def excess(value) do
    bytes = if is_binary(value), do: byte_size(value), else: :erlang.external_size(value)

    cond do
      bytes > @max_bytes -> "a value of #{bytes} bytes, where #{@max_bytes} are allowed"
      huge_number?(value) -> "a number of over 64 bits"
      true -> nil
    end
  end

  # Printing a number takes quadratic time.
  defp huge_number?(number) when is_integer(number), do: abs(number) > 0xFFFF_FFFF_FFFF_FFFF
  defp huge_number?([first | rest]), do: huge_number?(first) or huge_number?(rest)
  defp huge_number?(tuple) when is_tuple(tuple), do: huge_number?(Tuple.to_list(tuple))
  defp huge_number?(map) when is_map(map), do: huge_number?(Map.to_list(map))
  defp huge_number?(_other), do: false

  @doc """
  Describes a list that has too many entries, or returns nil.

      iex> NativeGossip.Options.Size.too_many(~w(a b c), 2)
      "3 entries, where 2 are allowed"
  """
  @spec too_many(list, max :: pos_integer) :: String.t() | nil
  def too_many(list, max),
    do: if(length(list) > max, do: "#{length(list)} entries, where #{max} are allowed")

  @doc "Describes a term that isn't a keyword list of a sensible length, or returns nil."
  @spec not_options(term) :: String.t() | nil
  def not_options(list) when length(list) > @max_options, do: too_many(list, @max_options)
  def not_options(term), do: if(not Keyword.keyword?(term), do: "another kind of term")
end
