defmodule NativeGossip.Bench.Member do
  @moduledoc """
  What `NativeGossip.Bench.Formation` has done inside each of its nodes.
  """

  alias NativeGossip.Dev.{Encounters, Inside}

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
  @spec begin(topologies :: keyword, at_ms :: integer) :: :ok
  def begin(topologies, at_ms) do
    :ok = Encounters.start()

    spawn(fn ->
      at_ms |> Kernel.-(Encounters.now()) |> Process.sleep()
      Inside.start_cluster(topologies)
    end)

    if Encounters.now() >= at_ms, do: raise("told to begin after the moment to begin")
    :ok
  end
end
