defmodule NativeGossip.Resolve.Heard do
  @moduledoc false
  # Looks up a dial's target in the topologies with `resolve`.
  #
  # A node is *heard* if its heartbeats arrive here. Its *place* is what they say about its
  # addresses and its port (`t:Native.place/0`). Nothing here waits for a topology's loop.

  alias NativeGossip.Native
  alias NativeGossip.Resolve.Target
  alias NativeGossip.Topology.{Directory, Entry}

  @doc "The topology that hears the node, and the place that it has for it."
  @spec find(Target.t()) :: {Entry.t(), Native.place()} | nil
  def find(target) do
    Directory.resolving()
    |> Enum.map(&{&1, Native.place(&1.native, Target.node_name(target))})
    |> Enum.reject(fn {_entry, place} -> place == nil end)
    |> Enum.min_by(fn {_entry, place} -> rank(place) end, fn -> nil end)
  end

  # The lowest rank wins, and false is less than true. So prefer a place that isn't gone, then one
  # with proven addresses.
  defp rank(place), do: {place.gone, place.addresses == []}

  @doc """
  The node's place, or nil if it isn't heard. Unlike `find/1`, this also returns nil for a node
  that has left or was lost, because that may come back elsewhere.
  """
  @spec current_place(Target.t()) :: Native.place() | nil
  def current_place(target) do
    case find(target) do
      {_entry, %{gone: false} = place} -> place
      _unheard_or_gone -> nil
    end
  end
end
