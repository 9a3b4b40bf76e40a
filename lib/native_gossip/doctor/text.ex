defmodule NativeGossip.Doctor.Text do
  @moduledoc false
  # A doctor's report for a terminal: a title, what was observed, notes, and the verdict.

  import NativeGossip.Output.Words

  alias NativeGossip.{Finding, Status}
  alias NativeGossip.Doctor.Examination
  alias NativeGossip.Output.Seeds

  @max_listed_nodes 20

  @spec text(
          Examination.facts(),
          verdict :: :ok | :faulty | :untested,
          findings :: [Finding.t()],
          notes :: [Finding.t()],
          ansi? :: boolean
        ) :: String.t()
  def text(facts, verdict, findings, notes, ansi?) do
    notes = Enum.map(config_note(facts) ++ node_note(facts) ++ notes, &"note: #{&1}")
    body = Enum.map(observations(facts) ++ notes, &"\n  #{&1}")

    [:bright, title(facts), :reset, body, "\n", verdict(verdict, findings, facts)]
    |> IO.ANSI.format(ansi?)
    |> IO.iodata_to_binary()
  end

  defp title(facts) do
    secret = if facts.options.secret?, do: "with a secret", else: "without a secret"

    "#{topology(facts.topology)}: #{address(facts.status.socket.target)}, #{secret}, " <>
      "#{facts.seconds} s"
  end

  defp observations(%{status: status} = facts) do
    refusals = Map.delete(status.last_refused, :doctor)

    Enum.concat([
      Enum.map(facts.interfaces, &"joined on #{interface(&1)}"),
      Enum.map(Seeds.lines(status), &"seeds: #{&1}"),
      facts.nodes |> Enum.take(@max_listed_nodes) |> Enum.map(&heard/1),
      Enum.map(refusals, &"refused #{Status.refusal(&1, status)}"),
      ["probed #{count(length(facts.probes), "node")}"],
      arrived(facts.to),
      answered(facts.answered)
    ])
  end

  defp heard(%{address: nil} = peer), do: "heard #{printable(peer.name)}"

  defp heard(peer) do
    "heard #{printable(peer.name)} from #{address(peer.address)}#{on(peer.interface)}"
  end

  defp arrived(nil), do: []
  defp arrived(to), do: ["arrived at #{to.host}: #{list(to.arrived, &to_string/1)}"]

  defp answered(nil), do: []
  defp answered({:error, reason}), do: ["couldn't answer other doctors: #{inspect(reason)}"]
  defp answered(doctors), do: ["answered doctors: #{list(doctors, &address/1)}"]

  defp config_note(%{topology: :no_topology}) do
    ["no topology is configured, so the defaults of one apply"]
  end

  defp config_note(_facts), do: []

  defp node_note(%{status: %{node: nil}}) do
    [
      "to check cookies, seeds and the broadcast fallback, run NativeGossip.Doctor.run() on " <>
        "a node"
    ]
  end

  defp node_note(_facts), do: []

  defp verdict(:untested, _findings, _facts) do
    advice =
      " Run NativeGossip.Doctor.run() on a node, which also hears seeds and the broadcast " <>
        "fallback."

    [:yellow, "The cluster was not tested, because no other host was heard.", :reset, advice]
  end

  defp verdict(:ok, [], facts) do
    caveat = if facts.status.node, do: "", else: " The cookies may still differ."
    [:green, "Nothing wrong found, #{count(length(facts.nodes), "node")} heard.", :reset, caveat]
  end

  defp verdict(:faulty, findings, _facts) do
    lines = Enum.map(findings, &"\n- #{&1}")
    [:red, count(length(findings), "finding"), ":", :reset, lines, "\nSee #{Finding.manual()}."]
  end
end
