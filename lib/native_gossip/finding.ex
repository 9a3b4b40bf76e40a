defmodule NativeGossip.Finding do
  alias NativeGossip.Diagnosis.Rules.Advice
  alias NativeGossip.Output.Findings.{Table, Template}
  alias NativeGossip.Topology.Setup

  @moduledoc """
  A problem that was observed, and what to do about it.

  `NativeGossip.status/1`, `NativeGossip.Doctor` and `NativeGossip.map/2` report a problem with
  the same code and the same sentence. So does the log, although some findings, such as
  `fell_silent`, are never logged.

      for finding <- NativeGossip.status(:lan).findings, do: IO.puts(finding)
      # [cookie] no connection to :"b@10.0.0.6": the nodes have different cookies. …

  | field | meaning |
  |---|---|
  | `code` | one of the codes below. Match on this: the sentences may change |
  | `level` | `:warning`, or `:info` if it may be intended |
  | `nodes` | the names of the nodes it is about, as strings |
  | `seen` | what was observed. It names a cause only if there is proof |
  | `fix` | what most likely cures it on this node |
  | `facts` | the values behind `seen`, for debugging |

  The tables show the advice for a node without options. A real node leaves out what its setup
  rules out, and [Troubleshooting](troubleshooting.md#findings) has the rarer causes. Some
  warnings become infos where they seem harmless, such as another cluster's packets on a node that
  has peers.

  ## This host

  #{Table.markdown(:host)}
  ## Packets

  #{Table.markdown(:packets)}
  ## Connections

  #{Table.markdown(:connection)}
  ## Between nodes

  #{Table.markdown(:network)}
  ## Configuration

  #{Table.markdown(:config)}
  """

  @enforce_keys [:code, :level, :nodes, :seen, :fix]
  defstruct @enforce_keys ++ [facts: %{}]

  @type t :: %__MODULE__{
          code: atom,
          level: :info | :warning,
          nodes: [String.t()],
          seen: String.t(),
          fix: String.t(),
          facts: map
        }

  # The order of the table, except for those that may be the effect of any other finding.
  @last Table.tagged(:last)
  @order ((Table.codes(:all) -- @last) ++ @last) |> Enum.with_index() |> Map.new()

  @doc false
  @spec new(code :: atom, facts :: Enumerable.t(), Setup.t()) :: t
  def new(code, facts, setup) do
    facts = Map.new(facts)
    nodes = List.wrap(facts[:node]) ++ Map.get(facts, :others, [])

    %__MODULE__{
      code: code,
      level: Table.level(code),
      nodes: Enum.map(nodes, &to_string/1),
      seen: Template.fill(Table.seen(code), Map.merge(Map.from_struct(setup), facts)),
      fix: Advice.fix(code, facts, setup),
      facts: facts
    }
  end

  @doc """
  Returns a finding of a status, a doctor's report or a `NativeGossip.ClusterMap` as the log
  prints it.

  ## Examples

      iex> finding = %{code: :twin, seen: "a name is taken", fix: "Rename one of them"}
      iex> NativeGossip.Finding.sentence(finding)
      "[twin] a name is taken. Rename one of them"

  """
  @spec sentence(%{:code => atom, :seen => text, :fix => text, optional(atom) => term}) :: text
        when text: String.t()
  def sentence(%{code: code, seen: seen, fix: fix}), do: "[#{code}] #{seen}. #{fix}"

  @doc false
  @spec manual() :: String.t()
  def manual, do: ~S|the manual's page "Troubleshooting" for rarer causes|

  @doc false
  @spec sort([finding]) :: [finding] when finding: map
  def sort(findings) do
    findings |> Enum.uniq() |> Enum.sort_by(&{&1.level != :warning, @order[&1.code]})
  end

  defimpl String.Chars do
    defdelegate to_string(finding), to: NativeGossip.Finding, as: :sentence
  end
end
