defmodule NativeGossip.Resolve.AnyNetwork do
  @moduledoc false
  # Whether `resolve: :any_network` applies. A dial belongs to the VM and not to a topology, so
  # all topologies with `resolve` must have that value.
  #
  # They are counted when one of them starts, and a persistent term keeps the result. So it
  # outlasts them, as `resolve` does, and a dial needn't list them.

  alias NativeGossip.Topology.Directory

  @spec applies?() :: boolean
  def applies? do
    case :persistent_term.get(__MODULE__, :none) do
      :all -> true
      :none -> false
      # Those without the value may have stopped since.
      :some -> count() == :all
    end
  end

  @doc "Counts the topologies again. Call it once a new one with `resolve` is in `Directory`."
  @spec update() :: :ok
  def update do
    result = count()
    :persistent_term.put(__MODULE__, result)

    # Of two topologies that start at the same time, the later count may have been stored first.
    if count() == result, do: :ok, else: update()
  end

  defp count do
    case Enum.split_with(Directory.resolving(), &(&1.options.resolve == :any_network)) do
      {[], _without} -> :none
      {_with, []} -> :all
      {_with, _without} -> :some
    end
  end
end
