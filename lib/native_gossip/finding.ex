defmodule NativeGossip.Finding do
  alias NativeGossip.Diagnosis.Table
  alias NativeGossip.Output.Words

  @moduledoc """
  A problem that was observed, and what to do about it.

  The log, `NativeGossip.status/1`, `NativeGossip.Doctor` and `NativeGossip.map/2` report a problem with the same code
  and the same sentence:

      for finding <- NativeGossip.status(:lan).findings, do: IO.puts(finding)
      # [cookie] no connection to :"b@10.0.0.6": the nodes have different cookies. Give both nodes the same cookie

  | field | meaning |
  |---|---|
  | `code` | one of the codes below. Match on this: the sentences may change |
  | `level` | `:warning`, or `:info` if it may be intended |
  | `nodes` | the names of the nodes it is about, as strings |
  | `seen` | what was observed. It names a cause only if there is proof |
  | `fix` | what to do, or what to check first |
  | `facts` | the values behind `seen`, for debugging |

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

  @order ((Table.codes(:all) -- [:alone]) ++ [:alone]) |> Enum.with_index() |> Map.new()

  # In characters. Facts may come from the network, at any length.
  @longest_fact 300

  @doc false
  @spec new(code :: atom, facts :: Enumerable.t(), os_type :: {atom, atom}) :: t
  def new(code, facts \\ [], {_family, os} \\ :os.type()) do
    facts = Map.new(facts)
    {^code, level, template, fix} = Table.row(code)
    nodes = List.wrap(facts[:node]) ++ Map.get(facts, :others, [])

    %__MODULE__{
      code: code,
      level: level,
      nodes: Enum.map(nodes, &to_string/1),
      seen: fill(template, facts),
      fix:
        Table.hint(code, os, facts[:code] || facts[:posix]) || Table.advice(code, facts) || fix,
      facts: facts
    }
  end

  @doc "Returns a finding of a status, a doctor's report or a map as the log prints it."
  @spec sentence(%{:code => term, :seen => term, :fix => term, optional(atom) => term}) ::
          String.t()
  def sentence(%{code: code, seen: seen, fix: fix}),
    do: Enum.join(["[#{code}] #{seen}", fix], ". ")

  @doc false
  @spec sort([finding]) :: [finding] when finding: map
  def sort(findings), do: findings |> Enum.uniq() |> Enum.sort_by(&@order[&1.code])

  @doc false
  @spec fill(String.t(), map) :: String.t()
  def fill(template, facts),
    do: Regex.replace(~r/{(\w+)}/, template, fn _, key -> fact(facts, key) end)

  defp fact(facts, key) do
    value = Map.fetch!(facts, String.to_existing_atom(key))
    key |> format(value) |> String.slice(0, @longest_fact) |> Words.printable()
  end

  defp format(key, node) when key in ["node", "asker"], do: Words.node_name(node)
  defp format("pair", nil), do: "two nodes"
  defp format("pair", nodes), do: Enum.map_join(nodes, " and ", &Words.node_name/1)
  defp format("others", nodes), do: Words.list(nodes, &Words.node_name/1)
  defp format("family", family), do: if(family == :inet, do: "IPv4", else: "IPv6")
  defp format(key, reason) when key in ["reason", "said"], do: reason(reason)
  defp format(key, ms) when key in ["timeout_ms", "off_ms"], do: Words.span(ms)
  defp format(key, term) when key in ["epmd_module", "other", "option"], do: inspect(term)
  defp format(key, list) when is_list(list), do: Words.list(list, &format(key, &1))
  defp format(_key, address) when is_tuple(address), do: Words.address(address)
  defp format(_key, %{} = interface), do: Words.interface(interface)
  defp format(_key, value), do: to_string(value)

  defp reason(text) when is_binary(text), do: text |> String.split() |> Enum.join(" ")

  # Erlang's resolver doesn't tell these two apart.
  defp reason(:nxdomain), do: "the name is unknown, or no name server answers"
  defp reason(:other_family), do: "it only has addresses of the other IP family"

  defp reason(posix) when is_atom(posix) do
    case :inet.format_error(posix) do
      ~c"unknown POSIX error" ++ _ -> "#{posix}"
      text -> "#{text} (#{posix})"
    end
  end

  defp reason(term), do: inspect(term, limit: 20)

  defimpl String.Chars do
    defdelegate to_string(finding), to: NativeGossip.Finding, as: :sentence
  end
end
