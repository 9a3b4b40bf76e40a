defmodule NativeGossip.ClusterMap.Answer do
  @moduledoc false
  # One node's contribution to a map. Other versions call `give/1` and read its result, so it contains only maps, lists,
  # strings and numbers. A reader ignores unknown keys, and treats a value of the wrong type as missing.

  alias NativeGossip.{Peer, Status}
  alias NativeGossip.Diagnosis.{Rules, Snapshot, Table}
  alias NativeGossip.Output.Words
  alias NativeGossip.Topology.Directory

  # The asking node holds the answers of the whole cluster in memory.
  @max_items 1_024
  @max_text 600

  @link [
    name: :string,
    state: :string,
    cause: :string,
    failures: :integer,
    address: :string,
    interface: :string,
    heard_ms: :integer,
    lost_ms: :integer,
    heartbeat_form: :string,
    loss: :number,
    received: :integer,
    missing: :integer,
    clock_ms: :integer
  ]

  @finding [seen: :string, code: :code, level: :level, nodes: {:list, :string}, fix: :string]

  @answer [
    version: :string,
    runs: :boolean,
    failure: :string,
    topologies: {:list, :string},
    connected: {:list, :string},
    hidden: {:list, :string},
    draining: :boolean,
    interval_ms: :integer,
    faults: {:list, :string},
    refused: {:list, :string},
    hears: {:list, @link},
    omitted: :count,
    findings: {:optional, {:list, @finding}}
  ]

  @codes Map.new(Table.codes(:all), &{"#{&1}", &1})

  @spec give(topology :: term) :: map
  def give(topology) do
    entries = Directory.all()
    snapshots = for %{topology: ^topology} = entry <- entries, do: Snapshot.take!(entry, :peers)
    {statuses, peers} = Enum.unzip(Enum.map(snapshots, &{&1.status, &1.peers}))

    # Two supervisors may run the same topology.
    peers = peers |> Enum.concat() |> Enum.sort_by(& &1.heard_ms) |> Enum.uniq_by(& &1.name)
    {peers, omitted} = Enum.split(peers, @max_items)
    findings = Enum.flat_map(statuses, & &1.findings)

    write(@answer, %{
      version: Application.spec(:native_gossip, :vsn),
      runs: statuses != [],
      topologies: entries |> Enum.map(&Words.topology(&1.topology)) |> Enum.uniq(),
      connected: Node.list(),
      hidden: Node.list(:hidden),
      draining: Enum.any?(statuses, & &1.draining),
      interval_ms: statuses |> Enum.map(& &1.interval_ms) |> Enum.max(fn -> nil end),
      faults: Enum.filter(findings, & &1.facts[:fault]),
      refused: Enum.flat_map(statuses, &refused/1),
      hears: Enum.map(peers, &Peer.to_map/1),
      omitted: length(omitted),
      findings: findings
    })
  end

  defp refused(status) do
    for {cause, last} <- Enum.sort(status.last_refused),
        cause != :doctor and Rules.recent?(last.ms, status.interval_ms),
        do: Status.refusal({cause, last}, status)
  end

  defp write({:optional, type}, value), do: write(type, value)
  defp write({:list, type}, values), do: Enum.map(values, &write(type, &1))
  defp write(type, value) when type in [:string, :code, :level], do: to_string(value)
  defp write(type, value) when is_atom(type), do: value

  defp write(fields, record) do
    for {field, type} <- fields,
        Map.get(record, field) != nil,
        into: %{},
        do: {"#{field}", write(type, Map.get(record, field))}
  end

  @doc "Reads the answer of any version. `findings` is nil if that version has none."
  @spec read(term) :: map
  def read(%{} = answer), do: record(@answer, answer)
  def read(_other), do: read(%{"failure" => "its answer is unreadable"})

  defp record(fields, given),
    do: Map.new(fields, fn {field, type} -> {field, cast(type, Map.get(given, "#{field}"))} end)

  defp cast(:boolean, given), do: given == true

  defp cast(:string, given) when byte_size(given) > @max_text,
    do: String.slice(given, 0, @max_text)

  defp cast(:string, given) when is_binary(given), do: given
  defp cast(:integer, given) when is_integer(given), do: given
  defp cast(:number, given) when is_number(given), do: given
  defp cast(:count, given), do: cast(:integer, given) || 0
  defp cast(:code, given), do: Map.get(@codes, given, :fault)
  defp cast(:level, given), do: if(given == "info", do: :info, else: :warning)
  defp cast({:optional, type}, given), do: given && cast(type, given)

  defp cast({:list, type}, given) do
    items = if is_list(given) and not List.improper?(given), do: given, else: []
    for item <- Enum.take(items, @max_items), value = cast(type, item), do: value
  end

  # A record needs its first field.
  defp cast([{required, _type} | _] = fields, %{} = given) do
    record = record(fields, given)
    record[required] && record
  end

  defp cast(_type, _other), do: nil
end
