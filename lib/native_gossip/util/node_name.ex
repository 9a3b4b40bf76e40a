defmodule NativeGossip.Util.NodeName do
  @moduledoc false
  # Node names, which are atoms in Erlang and strings in heartbeats.

  @doc "The atom of a name if it exists already, or else nil. Names may be forged, so this makes none."
  @spec existing_atom(String.t() | node) :: node | nil
  def existing_atom(node) when is_atom(node), do: node

  def existing_atom(name) do
    String.to_existing_atom(name)
  rescue
    ArgumentError -> nil
  end

  @doc "Turns a name that the user gave as text into its atom. Other terms stay as they are."
  @spec clean(given :: term) :: term
  def clean(text) when is_binary(text) do
    name = String.trim(text)
    fits_atom? = String.valid?(name) and length(String.to_charlist(name)) <= 255
    if fits_atom?, do: String.to_atom(name), else: text
  end

  def clean(other), do: other
end
