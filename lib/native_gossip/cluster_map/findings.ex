defmodule NativeGossip.ClusterMap.Findings do
  @moduledoc false
  # Compares what the nodes of a map hear, and adds the findings that they report themselves.

  alias NativeGossip.{ClusterMap, Finding}
  alias NativeGossip.ClusterMap.Reports
  alias NativeGossip.Diagnosis.{Rules, Table}
  alias NativeGossip.Output.Words

  @typedoc """
  How one node sees another. It is `:deaf` to a node that is known to send, while a `:silent` one may not send at all.
  `connected` is nil if neither node said.
  """
  @type pair :: %{
          from: String.t(),
          to: String.t(),
          hearing: :self | :heard | :deaf | :silent | :unknown,
          link: map | nil,
          connected: boolean | nil
        }

  @doc "How the nodes in `rows` see those in `columns`."
  @spec matrix(ClusterMap.t(), [ClusterMap.node_map()], [ClusterMap.node_map()]) :: [[pair]]
  def matrix(map, rows, columns) do
    sending = sending(map.nodes)
    connections = Map.new(map.nodes, &{&1.name, &1.connected && MapSet.new(&1.connected)})

    for a <- rows do
      for %{name: b} <- columns do
        connected = connected?(connections, a.name, b)
        hearing = hearing(a, b, sending)
        %{from: a.name, to: b, hearing: hearing, link: a.hears[b], connected: connected}
      end
    end
  end

  defp sending(nodes) do
    links = for node <- nodes, {_, link} <- node.hears || [], do: {link, node.interval_ms}
    heard = for {link, interval} <- links, running?(link, interval), do: link.name
    answered = for %{status: :answered, draining: false} = node <- nodes, do: node.name
    MapSet.new(answered ++ heard)
  end

  @doc "Whether a link shows that its node runs: it was heard lately, and has neither left nor gone down since."
  @spec running?(link :: map, interval_ms :: integer | nil) :: boolean
  def running?(link, interval_ms),
    do: Rules.recent?(link.heard_ms, interval_ms) and link.state not in ~w(leaving left down)

  defp hears?(node, name), do: Rules.recent?(node.hears[name][:heard_ms], node.interval_ms)

  defp hearing(node, name, sending) do
    cond do
      node.name == name -> :self
      node.hears == nil -> :unknown
      hears?(node, name) -> :heard
      name in sending -> :deaf
      true -> :silent
    end
  end

  defp connected?(connections, a, b) do
    if connections[a], do: b in connections[a], else: connections[b] && a in connections[b]
  end

  @spec of(ClusterMap.t(), answers :: %{String.t() => map}) :: [ClusterMap.finding()]
  def of(map, answers) do
    answered = Enum.filter(map.nodes, &(&1.status == :answered))
    present = Enum.reject(map.nodes, &(&1.status == :gone))
    pairs = Enum.concat(matrix(map, answered, present))

    hearing = Map.new(pairs, &{{&1.from, &1.to}, &1.hearing})
    frozen = for %{status: :no_answer, name: name} <- present, do: name

    # With other nodes in the map, the comparison says more about these two.
    compared? = fn
      %{code: :alone}, node -> present != [node]
      %{code: :fell_silent, nodes: [b]}, node -> b in frozen or hearing[{node.name, b}] == :deaf
      _other, _node -> false
    end

    reported =
      Reports.merge(
        for node <- answered,
            finding <- answers[node.name].findings || of_older_version(node),
            not compared?.(finding, node),
            do: {node.name, Map.take(finding, [:code, :level, :nodes, :seen, :fix])}
      )

    compared = Enum.reject(deafness(pairs, hearing), &explained?(&1, reported)) ++ unanswered(map)
    (reported ++ Enum.map(compared, &place/1)) |> Enum.map(&entry/1) |> Finding.sort()
  end

  defp explained?(%{code: :apart, nodes: pair}, reported),
    do: Enum.any?(reported, &(&1.code == :kept_apart and &1.faulty == pair))

  defp explained?(%{nodes: nodes}, reported),
    do: Enum.any?(reported, &(&1.code in Table.codes(:host) and nodes -- &1.faulty == []))

  defp place(%{nodes: nodes} = finding),
    do: Map.merge(finding, %{seen_by: [], faulty: if(match?([_], nodes), do: nodes, else: [])})

  # Such a node only sends its peers, and sentences about its faults and refusals.
  defp of_older_version(node) do
    heard = for {_, link} <- node.hears, running?(link, node.interval_ms), do: link

    lossy = Enum.filter(heard, &Rules.lossy?/1)

    Enum.map(node.faults, &Finding.new(:fault, text: &1)) ++
      Enum.map(node.refused, &Finding.new(:refuses, text: &1)) ++
      Enum.map(lossy, &Finding.new(:lossy, [node: &1.name] ++ Rules.loss(&1, &1.name))) ++
      Enum.map(
        Enum.map(heard, & &1.name) -- node.connected,
        &Finding.new(:not_connected, node: &1)
      )
  end

  # One finding per node rather than per pair: a cluster that is split in half has thousands of deaf pairs.
  defp deafness(pairs, hearing) do
    deaf = cut_off(pairs, & &1.from)
    mute = cut_off(pairs, & &1.to)

    rest =
      for %{hearing: :deaf, from: a, to: b} <- pairs,
          a not in deaf and b not in mute,
          code = Map.get(%{heard: :one_way, deaf: :apart}, hearing[{b, a}], :not_heard),
          code != :apart or a < b,
          do: {{code, a}, b}

    grouped = rest |> Enum.group_by(&elem(&1, 0), &elem(&1, 1)) |> Enum.sort()

    Enum.map(deaf, &Finding.new(:hears_nobody, node: &1)) ++
      Enum.map(mute, &Finding.new(:heard_by_nobody, node: &1)) ++
      for({{code, node}, others} <- grouped, do: Finding.new(code, node: node, others: others))
  end

  # The nodes whose links are all deaf at this end. It takes two links to know which end is at fault.
  defp cut_off(pairs, its_end) do
    for {name, hearing} <- Enum.sort(Enum.group_by(pairs, its_end, & &1.hearing)),
        :heard not in hearing and Enum.count(hearing, &(&1 == :deaf)) >= 2,
        do: name
  end

  defp unanswered(map) do
    # The asking node reports by itself why it isn't connected to a node that it hears.
    asker = Enum.find(map.nodes, &(&1.name == map.node))
    explained? = &(hears?(asker, &1.name) or &1.name in (asker.connected || []))

    map.nodes
    |> Enum.reject(&(&1.status == :answered or (&1.status == :not_asked and explained?.(&1))))
    |> Enum.group_by(& &1.status)
    |> Enum.flat_map(fn {status, nodes} -> of_status(status, nodes, map) end)
  end

  defp of_status(:gone, nodes, _map) do
    for {ms, names} <- Enum.group_by(nodes, & &1.lost_ms, & &1.name) do
      since = ms && " #{Words.span(ms)} ago, without a goodbye"
      Finding.new(:gone, others: names, since: since, lost_ms: ms)
    end
  end

  defp of_status(:not_asked, nodes, map),
    do: [Finding.new(:not_asked, asker: map.node, others: Enum.map(nodes, & &1.name))]

  defp of_status(status, nodes, map) do
    for node <- nodes,
        do: Finding.new(status, node: node.name, reason: node.reason, timeout_ms: map.timeout_ms)
  end

  defp entry(%{seen_by: seen_by} = finding) do
    Map.merge(Map.take(finding, [:code, :level, :seen, :fix]), %{
      seen_by: Enum.uniq(seen_by),
      faulty: if(finding.level == :warning, do: Enum.uniq(finding.faulty), else: []),
      nodes: Enum.uniq(seen_by ++ finding.nodes),
      sentence: Words.printable(Finding.sentence(finding))
    })
    |> Map.merge(deprecated(finding))
  end

  defp deprecated(%{code: code, level: level}) do
    cond do
      code in Table.codes(:network) -> %{kind: code, note: level == :info}
      code in Table.codes(:connection) -> %{kind: :not_connected, note: false}
      code in Table.codes(:packets) -> %{kind: :refuses, note: true}
      true -> %{kind: :fault, note: level == :info}
    end
  end
end
