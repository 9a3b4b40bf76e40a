defmodule NativeGossip.SurfaceTest do
  @moduledoc """
  `test/surface.txt` lists what the docs show, which users' programs rely on.

  | line | what it promises |
  |---|---|
  | `fun` | a function |
  | `field` | a field of a struct |
  | `option` | an option of a topology, with its default |
  | `event` | an event of telemetry |
  | `flag` | a flag of a Mix task |
  | `json` | a key in the JSON or the map that a module makes; a dot leads into a map, or into the maps of a list |
  """
  use ExUnit.Case

  alias NativeGossip.{ClusterMap, Doctor, Options, Peer, Status, Telemetry}
  alias NativeGossip.Output.Json
  alias NativeGossip.Dev.{Await, FreePort}
  alias NativeGossip.Test.{Answers, Topology}

  @moduletag :capture_log

  @file_name "test/surface.txt"
  @listed @file_name |> File.read!() |> String.split("\n", trim: true)

  setup do
    # Its status has all keys once it knows its interfaces.
    start_supervised!({Cluster.Supervisor, [[lan: Topology.spec(FreePort.udp())]]})
    status = fn -> NativeGossip.status(:lan) end
    Await.until("it knows its interface", status, &(&1.memberships != []))
    %{others: fields() ++ options() ++ events() ++ flags() ++ json()}
  end

  test "no public name is removed", %{others: others} do
    lost = @listed -- (exported() ++ others)

    assert lost == [],
           "Bring these back. Only if users gain, remove their lines from #{@file_name}, and " <>
             "give the changelog an upgrade step:\n" <>
             lines(lost)
  end

  test "the list is complete", %{others: others} do
    new = Enum.uniq(documented() ++ others) -- @listed

    assert new == [],
           "Add these lines to #{@file_name}, or hide from users what isn't for them (@doc " <>
             "false):\n" <>
             lines(new)
  end

  defp lines(lines), do: Enum.map_join(lines, "\n", &("    " <> &1))

  # The modules of these lines; for functions, also those that the documentation shows.
  defp modules("fun") do
    filter = Mix.Project.config()[:docs].()[:filter_modules]

    shown =
      for module <- Application.spec(:native_gossip, :modules),
          "#{module}" =~ filter and is_map(elem(Code.fetch_docs(module), 4)),
          do: module

    Enum.uniq(listed_modules("fun") ++ shown)
  end

  defp modules(kind), do: listed_modules(kind)

  defp listed_modules(kind) do
    for line <- @listed,
        [^kind, name] <- [String.split(line, " ", parts: 2)],
        # Without its last part, which is the function or the field.
        module = name |> String.split(".") |> Enum.drop(-1) |> Module.concat(),
        Code.ensure_loaded?(module),
        uniq: true,
        do: module
  end

  # Some are hidden, since users don't call them themselves: start_link/1, or run/1 of a task.
  defp exported do
    for module <- modules("fun"),
        {name, arity} <- module.__info__(:functions),
        do: function(module, name, arity)
  end

  defp documented do
    for module <- modules("fun"),
        {:docs_v1, _, _, _, _, _, docs} = Code.fetch_docs(module),
        {{:function, name, most}, _, _, %{}, about} <- docs,
        arity <- (most - Map.get(about, :defaults, 0))..most,
        do: function(module, name, arity)
  end

  defp function(module, name, arity), do: "fun #{inspect(module)}.#{name}/#{arity}"

  defp fields do
    for module <- modules("field"),
        field <- Map.keys(struct(module)) -- [:__struct__],
        do: "field #{inspect(module)}.#{field}"
  end

  defp options do
    for [_, name, default] <- Regex.scan(~r/^\| (`\w+`) \| (.+?) \|/m, Options.table()),
        do: "option #{name} #{default}"
  end

  defp events, do: for(event <- Telemetry.events(), do: "event #{inspect(event)}")

  defp flags do
    for task <- [Mix.Tasks.NativeGossip.Doctor, Mix.Tasks.NativeGossip.Map],
        {flag, _type} <- List.flatten(task.__info__(:attributes)[:switches]),
        do: "flag #{Mix.Task.task_name(task)} --#{String.replace("#{flag}", "_", "-")}"
  end

  defp json do
    report = Doctor.run(topology: :lan, seconds: 1)
    # Only one of them hears the other, which is a finding.
    map = Answers.map([Answers.answer("a@h", [Answers.peer("b@h")]), Answers.answer("b@h", [])])

    made = [
      {Doctor.Report, Doctor.Report.json(report)},
      {ClusterMap, ClusterMap.json(map)},
      {Status, :lan |> NativeGossip.status() |> Status.to_map() |> Json.encode()},
      {Peer, Peer |> struct() |> Peer.to_map() |> Json.encode()}
    ]

    # What the doctor's facts consist of changes with what it looks at.
    for {module, json} <- made,
        path <- json |> decode() |> paths() |> Enum.uniq(),
        not String.starts_with?(path, "facts."),
        do: "json #{inspect(module)} #{path}"
  end

  # Outside of strings, Elixir writes the same with other signs.
  defp decode(json) do
    elixir =
      Regex.replace(~r/"(?:[^"\\]|\\.)*"|[{:]/, json, fn
        "{" -> "%{"
        ":" -> "=>"
        string -> string
      end)

    {term, _binding} = Code.eval_string(elixir, null: nil)
    term
  end

  defp paths(%{} = map) do
    Enum.flat_map(map, fn {key, value} -> [key | Enum.map(paths(value), &"#{key}.#{&1}")] end)
  end

  defp paths(list) when is_list(list), do: Enum.flat_map(list, &paths/1)
  defp paths(_value), do: []
end
