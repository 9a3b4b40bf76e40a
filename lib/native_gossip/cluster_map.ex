defmodule NativeGossip.ClusterMap do
  @moduledoc """
  The cluster at a glance, as returned by `NativeGossip.map/2`. IEx and `IO.puts/1` print it as text,
  [as in the manual](operations.md#see-the-whole-cluster).

  Up to 512 nodes are asked. Text and HTML show up to 200, starting with those that have findings.

  | field | meaning |
  |---|---|
  | `topology`, `node`, `at`, `timeout_ms` | what was asked, by which node, when, and how long it waited |
  | `nodes` | every node that is connected or was heard: see `t:node_map/0` |
  | `findings` | the findings of all nodes, and those that only a comparison shows: see `t:finding/0` |
  """

  alias NativeGossip.ClusterMap.{Answer, Findings, Html, Survey, Text}
  alias NativeGossip.Diagnosis.{Rules, Table}
  alias NativeGossip.Options.Arguments
  alias NativeGossip.Output.{Json, Words}

  @enforce_keys [:topology, :node, :at, :timeout_ms, :nodes]
  defstruct @enforce_keys ++ [findings: []]

  # For this long, a node that went away without a goodbye stays in the picture.
  @lost_ms 600_000

  @type option :: {:timeout, milliseconds :: pos_integer}

  @typedoc "`:answered`, or the code of the `NativeGossip.Finding` that says why the node's peers are unknown."
  @type status ::
          :answered | :no_topology | :stock_or_none | :no_answer | :failed | :not_asked | :gone

  @typedoc """
  `hears` maps names to fields of `NativeGossip.Peer`, as strings and numbers. It has up to 1,024 peers, and `omitted`
  counts the rest. `hears` and `connected` are nil if they are unknown. `lost_ms` is the time since a node went away
  without a goodbye, for ten minutes.
  """
  @type node_map :: %{
          name: String.t(),
          status: status,
          version: String.t() | nil,
          reason: String.t() | nil,
          lost_ms: non_neg_integer | nil,
          hears: %{String.t() => map} | nil,
          connected: [String.t()] | nil,
          draining: boolean,
          interval_ms: non_neg_integer | nil,
          faults: [String.t()],
          refused: [String.t()],
          omitted: non_neg_integer
        }

  @typedoc """
  The fields of `NativeGossip.Finding` except `facts`, plus `sentence`, `seen_by` (the nodes that report it), and
  `faulty` (those that have the problem, if that is known). `kind` and `note` are deprecated in favour of `code` and `level`.
  """
  @type finding :: map

  @type t :: %__MODULE__{
          topology: String.t(),
          node: String.t(),
          at: DateTime.t(),
          timeout_ms: pos_integer,
          nodes: [node_map],
          findings: [finding]
        }

  @doc false
  @spec make(topology :: atom, [option]) :: t
  def make(topology, options),
    do: topology |> Survey.take(timeout!(options)) |> assemble(DateTime.utc_now())

  # The default leaves a node time to report that its own loop didn't answer, which takes 5 s.
  @doc false
  @spec timeout!([option]) :: pos_integer
  def timeout!(options) do
    schema = [timeout: {6_000, "500 to 600000 milliseconds", &(&1 in 500..600_000)}]
    Arguments.validate!(options, schema, "the map").timeout
  end

  # By default without advice about a node's options, which says nothing about the cluster.
  @doc false
  @spec assemble(Survey.t(), DateTime.t(), omitted :: [atom]) :: t
  def assemble(survey, at, omitted \\ Table.codes(:options)) do
    answers = Map.new(survey.replies, &{&1.name, Answer.read(&1.answer)})
    others = others(answers, survey.unasked)
    names = MapSet.new(Map.keys(answers) ++ Map.keys(others))
    asked = Enum.map(survey.replies, &node_map(&1, answers[&1.name], names))

    nodes =
      Enum.sort_by(
        asked ++ Map.values(others),
        &{&1.status != :answered, &1.status == :gone, &1.name}
      )

    fields = Map.take(survey, [:topology, :node, :timeout_ms])
    map = struct!(__MODULE__, Map.merge(fields, %{at: at, nodes: nodes}))
    omitted? = &(&1.code in omitted and Rules.advice?(&1))
    %{map | findings: Enum.reject(Findings.of(map, answers), omitted?)}
  end

  # The nodes that weren't asked, by name.
  defp others(answers, unasked) do
    links = for {_, answer} <- answers, link <- answer.hears, do: {link, answer.interval_ms}

    heard = for {link, interval} <- links, Findings.running?(link, interval), do: link.name

    connected = Enum.flat_map(answers, fn {_, answer} -> answer.connected end)

    for({link, _} <- links, do: link)
    |> Enum.group_by(& &1.name, & &1.lost_ms)
    |> Map.new(fn {name, lost} -> {name, %{blank(name, :gone) | lost_ms: lost_ms(lost)}} end)
    |> Map.merge(Map.new(heard ++ connected ++ unasked, &{&1, blank(&1, :not_asked)}))
    |> Map.drop(Map.keys(answers))
  end

  defp lost_ms(times), do: Enum.find(Enum.sort(times), &(is_integer(&1) and &1 <= @lost_ms))

  defp node_map(%{outcome: :answered, name: name}, answer, names) do
    # Other hidden nodes are consoles and tools.
    connected = answer.connected ++ Enum.filter(answer.hidden, &(&1 in names))
    node = %{blank(name, :answered) | version: answer.version, connected: connected}

    cond do
      answer.failure ->
        %{node | status: :failed, reason: answer.failure}

      not answer.runs ->
        %{node | status: :no_topology, reason: "it runs #{Words.list(answer.topologies)}"}

      true ->
        reported = Map.take(answer, [:draining, :interval_ms, :faults, :refused, :omitted])
        Map.merge(%{node | hears: Map.new(answer.hears, &{&1.name, &1})}, reported)
    end
  end

  defp node_map(%{outcome: outcome} = reply, _answer, _names) do
    status = if outcome in [:stock_or_none, :no_answer], do: outcome, else: :failed
    %{blank(reply.name, status) | reason: reply.reason}
  end

  defp blank(name, status) do
    unknown = Map.new([:version, :reason, :lost_ms, :hears, :connected, :interval_ms], &{&1, nil})
    empty = %{name: name, status: status, draining: false, faults: [], refused: [], omitted: 0}
    Map.merge(unknown, empty)
  end

  @doc "Returns whether all connected nodes answered. Nodes without native_gossip count as answering."
  @spec complete?(t) :: boolean
  def complete?(map), do: not Enum.any?(map.nodes, &(&1.status in [:no_answer, :failed]))

  @doc "Formats the map for a terminal."
  @spec text(t) :: String.t()
  def text(map), do: Text.text(map)

  @doc "Formats the map as a self-contained HTML page without scripts."
  @spec html(t) :: String.t()
  def html(map), do: Html.html(map)

  @doc "Returns a map that any JSON encoder accepts. `hears` is a list there, and `complete` is added."
  @spec to_map(t) :: map
  def to_map(%__MODULE__{} = map) do
    nodes =
      for node <- map.nodes,
          do: %{node | hears: node.hears && Enum.sort_by(Map.values(node.hears), & &1.name)}

    changes = %{nodes: nodes, at: DateTime.to_iso8601(map.at), complete: complete?(map)}
    map |> Map.from_struct() |> Map.merge(changes)
  end

  @doc "Formats the map as one line of JSON."
  @spec json(t) :: String.t()
  def json(map), do: map |> to_map() |> Json.encode()

  @doc false
  @deprecated "Compare heard_ms yourself"
  def recent?(link, hearer), do: Rules.recent?(link[:heard_ms], hearer[:interval_ms])

  @doc false
  @deprecated "See the option :timeout of NativeGossip.map/2"
  def timeouts, do: {6_000, 500..600_000}

  defimpl String.Chars do
    def to_string(map), do: @for.text(map)
  end

  defimpl Inspect do
    def inspect(map, _options), do: @for.text(map)
  end
end
