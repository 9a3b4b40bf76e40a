defmodule NativeGossip.Diagnosis.Causes do
  @moduledoc false
  # The one place for what is known about failing connections. A newer fact replaces the older one of its kind. Whether a
  # peer has a problem at all, and since when, is the core's decision: readers ask only for facts of that age.
  # While the application is stopped, nothing is known.

  # Strangers who try to connect leave facts too.
  @max_facts 4_000

  @typedoc """
  What Erlang said about the last `:attempt` and the last `:ending`, that `:global` stepped in, or what a probe found out
  about an `:unreachable` or `:unstable` peer.
  """
  @type kind :: :attempt | :ending | :global | :unreachable | :unstable

  @typedoc "The code of a finding if Erlang has proved it, and Erlang's own words. Either may be nil."
  @type attempt :: {proven :: atom, said :: term}

  # Attempts come at least every 35 s.
  @default_age_ms 60_000

  @spec new() :: :ets.table()
  def new, do: :ets.new(__MODULE__, [:named_table, :public])

  @spec put(node | String.t(), kind, fact :: term) :: :ok
  def put(node, kind, fact) do
    if :ets.info(__MODULE__, :size) >= @max_facts, do: :ets.delete_all_objects(__MODULE__)
    true = :ets.insert(__MODULE__, {{"#{node}", kind}, {fact, now()}})
    :ok
  rescue
    ArgumentError -> :ok
  end

  @doc "Returns nil unless the fact is this young."
  @spec get(node | String.t(), kind, max_age_ms :: integer) :: term
  def get(node, kind, max_age_ms \\ @default_age_ms) do
    {fact, at} = :ets.lookup_element(__MODULE__, {"#{node}", kind}, 2)
    if now() - at <= max_age_ms, do: fact
  rescue
    ArgumentError -> nil
  end

  @spec last_attempt(node | String.t(), max_age_ms :: integer) :: attempt
  def last_attempt(node, max_age_ms \\ @default_age_ms),
    do: get(node, :attempt, max_age_ms) || {nil, nil}

  defp now, do: System.monotonic_time(:millisecond)
end
