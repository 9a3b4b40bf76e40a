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
  Starts the children at a moment of the machine's time (`NativeGossip.Dev.Encounters.now/0`), and
  notes whom this node finds and loses. The moment may not have passed.
  """
  @spec begin(children :: list, at_ms :: integer) :: :ok
  def begin(children, at_ms) do
    :ok = Encounters.start()

    spawn(fn ->
      at_ms |> Kernel.-(Encounters.now()) |> Process.sleep()
      Inside.start_application(children)
    end)

    if Encounters.now() >= at_ms, do: raise("told to begin after the moment to begin")
    :ok
  end

  @doc """
  Returns the time at which `global` has exchanged names with so many peers, or else the deadline.
  `global` sends no message for that, so this polls, less often in a larger cluster.
  """
  @spec await_names(peers :: non_neg_integer, deadline_ms :: integer) :: integer
  def await_names(peers, deadline_ms) do
    if Encounters.now() >= deadline_ms or has_names?(peers) do
      min(Encounters.now(), deadline_ms)
    else
      Process.sleep(3 * peers)
      await_names(peers, deadline_ms)
    end
  end

  @spec has_names?(peers :: non_neg_integer) :: boolean
  def has_names?(peers) do
    length(Node.list()) == peers and
      length(GenServer.call(:global_name_server, :get_synced, :infinity)) == peers
  end
end
