defmodule NativeGossip.Util.NodeName do
  @moduledoc false
  # Node names, which are atoms in Erlang and strings in heartbeats.

  # An atom has up to 255 characters, each of up to four bytes.
  @max_bytes 1_020

  @doc """
  Splits a node's name at its `@`.

      iex> Enum.map([:"app@10.0.0.5", "app@", "a@b@c"], &NativeGossip.Util.NodeName.split/1)
      [{"app", "10.0.0.5"}, :error, :error]
  """
  @spec split(String.t() | node) :: {name :: String.t(), host :: String.t()} | :error
  def split(node) do
    case parts(node) do
      [name, host] when name != "" and host != "" -> {name, host}
      _invalid -> :error
    end
  end

  @doc "The part after the last `@`, or the whole name if it has none."
  @spec host(String.t() | node | nil) :: String.t()
  def host(node), do: List.last(parts(node))

  @doc "Whether a host, or the name of a node, is an address or has a dot."
  @spec long?(String.t()) :: boolean
  def long?(host), do: String.contains?(host, [".", ":"])

  defp parts(node), do: String.split("#{node}", "@")

  @doc """
  The atom of a name if it exists already, or else nil. Names may be forged, so this makes none.
  """
  @spec existing_atom(String.t() | node) :: node | nil
  def existing_atom(node) when is_atom(node), do: node

  def existing_atom(name) do
    String.to_existing_atom(name)
  rescue
    ArgumentError -> nil
  end

  @doc "Turns a name that the user gave as text into its atom. Other terms stay as they are."
  @spec clean(given :: term) :: term
  def clean(text) when byte_size(text) <= @max_bytes do
    name = String.trim(text)
    fits_atom? = String.valid?(name) and length(String.to_charlist(name)) <= 255
    if fits_atom?, do: String.to_atom(name), else: text
  end

  def clean(other), do: other

  @doc "Whether a host can be dialled with this kind of name. An IPv6 address fits both kinds."
  @spec fits?(:longnames | :shortnames | nil, host :: String.t()) :: boolean
  def fits?(:longnames, host), do: long?(host)
  def fits?(:shortnames, host), do: not String.contains?(host, ".")
  def fits?(nil, _host), do: true
end
