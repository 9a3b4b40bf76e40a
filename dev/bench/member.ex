defmodule NativeGossip.Bench.Member do
  @moduledoc """
  What `NativeGossip.Bench.Formation` has done inside each of its nodes.
  """

  alias NativeGossip.Dev.{Encounters, Inside}

  @typedoc "How a node finds the others: a strategy of libcluster, or names to dial all at once."
  @type way ::
          {:strategy, topologies :: keyword} | {:at_once, [node]}

  @doc "Loads every module of these applications, as a release does before it starts."
  @spec load([atom]) :: :ok
  def load(applications) do
    for application <- applications do
      :ok = Application.ensure_loaded(application)
      :ok = application |> Application.spec(:modules) |> :code.ensure_modules_loaded()
    end

    :ok
  end

  @doc """
  Notes from now on whom this node finds, and begins to find them at a moment of the machine's time
  (`NativeGossip.Dev.Encounters.now/0`). The moment may not have passed.
  """
  @spec begin(way, at_ms :: integer) :: :ok
  def begin(way, at_ms) do
    :ok = Encounters.start()

    spawn(fn ->
      at_ms |> Kernel.-(Encounters.now()) |> Process.sleep()
      find(way)
    end)

    if Encounters.now() >= at_ms, do: raise("told to begin after the moment to begin")
    :ok
  end

  defp find({:strategy, topologies}), do: Inside.start_cluster(topologies)

  defp find({:at_once, names}),
    do: names |> Enum.map(&Task.async(__MODULE__, :dial, [[&1]])) |> Task.await_many(:infinity)

  @doc """
  Connects to these nodes, one after the other, and then again to those that could not be reached: an epmd that a
  hundred nodes ask at once drops some of the questions, and with a list nothing else would try again.
  """
  @spec dial([node]) :: :ok
  def dial([]), do: :ok
  def dial(names), do: names |> Enum.reject(&(Node.connect(&1) == true)) |> dial()
end
