defmodule NativeGossip.Diagnosis.HeldStart do
  @moduledoc false
  # The child `Await` blocks an application's start until enough nodes are connected. This module
  # records what each `Await` is waiting for, so that the status can report it.
  #
  # The records belong to the node rather than to a topology, because the topology may start
  # later, restart during the wait, or have another name. While the application `:native_gossip`
  # is stopped, the table doesn't exist and nothing is recorded.

  alias NativeGossip.Finding
  alias NativeGossip.Output.Words
  alias NativeGossip.Topology.Setup
  alias NativeGossip.Util.SharedTable

  @typedoc "The option `nodes` of `Await`."
  @type awaited :: non_neg_integer | [node]

  @doc "Creates the table, which has a row for each process that waits."
  @spec new() :: :ets.table()
  def new, do: :ets.new(__MODULE__, [:named_table, :public])

  @doc "Reports the caller's start as held up for as long as `wait` runs."
  @spec during(awaited, wait :: (... -> result)) :: result when result: term
  def during(awaited, wait) do
    SharedTable.put(__MODULE__, self(), awaited)
    wait.()
  after
    SharedTable.take(__MODULE__, self())
  end

  @spec findings(Setup.t()) :: [Finding.t()]
  def findings(setup) do
    rows = SharedTable.to_list(__MODULE__)
    {waiting, killed} = Enum.split_with(rows, fn {pid, _awaited} -> Process.alive?(pid) end)
    Enum.each(killed, fn {pid, _awaited} -> SharedTable.take(__MODULE__, pid) end)
    for {_pid, awaited} <- waiting, do: finding(awaited, Node.list(), setup)
  end

  @spec finding(awaited, connected :: [node], Setup.t()) :: Finding.t()
  def finding(awaited, connected, setup) do
    missing = missing(awaited, connected)

    facts = [
      awaited: if(missing == 0, do: "`global`'s names", else: describe(awaited, connected)),
      connected: Words.count(length(connected), "other node"),
      missing: missing,
      counts_itself?: counts_itself?(awaited, connected)
    ]

    Finding.new(:start_held, facts, setup)
  end

  @doc "The number of nodes that still have to connect."
  @spec missing(awaited, connected :: [node]) :: non_neg_integer
  def missing(count, connected) when is_integer(count), do: max(count - length(connected), 0)
  def missing(names, connected), do: length(absent(names, connected))

  @doc "The named nodes that aren't connected."
  @spec absent(awaited, connected :: [node]) :: [node]
  def absent(count, _connected) when is_integer(count), do: []
  def absent(names, connected), do: Enum.uniq(names) -- [node() | connected]

  @doc """
  Whether exactly one node is missing from the awaited number. The user may then have given the
  size of the whole cluster, although the option only counts the other nodes.
  """
  @spec counts_itself?(awaited, connected :: [node]) :: boolean
  def counts_itself?(awaited, connected), do: awaited == length(connected) + 1

  defp describe(count, _connected) when is_integer(count), do: Words.count(count, "other node")
  defp describe(names, connected), do: Words.list(absent(names, connected), &Words.node_name/1)
end
