defmodule NativeGossip.Diagnosis.Causes do
  @moduledoc false
  # An ETS table with all that is known about why connections fail. For each node, it keeps the
  # latest fact of each kind.
  #
  # The table doesn't say whether a peer has a problem, or since when. The Rust core decides that,
  # and readers pass a maximum age to ignore facts from before the problem began.
  #
  # The table doesn't exist while the application is stopped. Writes are then ignored, and reads
  # return nil.

  alias NativeGossip.Util.{Clock, SharedTable}

  # Any node that tries to connect can add a fact, so the table needs a limit.
  @max_facts 4_000

  @typedoc """
    * `:attempt`: what Erlang said about the last attempt to connect (`t:attempt/0`); nil once the
      node connects
    * `:ending`: the reason of the last :nodedown
    * `:global`: true if `global` logged that it disconnected the node
    * `:unreached`: true if `global` logged that a dial of its own to the node has failed. That is
      unrelated to `:unreachable`, which is about the strategy's attempts
    * `:unreachable`, `:unstable`: the result of the last probe for that problem
  """
  @type kind :: :attempt | :ending | :global | :unreached | :unreachable | :unstable

  @typedoc """
  What Erlang said about a failed attempt to connect. `said` is its reason, and `proven` is the
  code of a finding if that reason proves the cause. Either may be nil.
  """
  @type attempt :: {proven :: atom, said :: term}

  # A failing peer is dialled at least every 35 s, so a fact that still holds is renewed within
  # this time.
  @default_age_ms 60_000

  @spec new() :: :ets.table()
  def new, do: :ets.new(__MODULE__, [:named_table, :public])

  @spec put(node | String.t(), kind, fact :: term) :: :ok
  def put(node, kind, fact),
    do: SharedTable.put(__MODULE__, {"#{node}", kind}, {fact, Clock.now()}, @max_facts)

  @doc "Returns the fact, or nil if there is none or it is older than `max_age_ms`."
  @spec get(node | String.t(), kind, max_age_ms :: integer) :: term
  def get(node, kind, max_age_ms \\ @default_age_ms) do
    with {fact, at} <- SharedTable.get(__MODULE__, {"#{node}", kind}) do
      if Clock.now() - at <= max_age_ms, do: fact
    end
  end

  @doc "The nodes that have a fact of this kind, which is at most `max_age_ms` old."
  @spec nodes(kind, max_age_ms :: integer) :: [String.t()]
  def nodes(kind, max_age_ms) do
    for {{node, ^kind}, _fact} <- SharedTable.to_list(__MODULE__),
        get(node, kind, max_age_ms),
        do: node
  end

  @spec last_attempt(node | String.t(), max_age_ms :: integer) :: attempt
  def last_attempt(node, max_age_ms \\ @default_age_ms) do
    case get(node, :attempt, max_age_ms) do
      nil -> {nil, nil}
      attempt -> attempt
    end
  end
end
