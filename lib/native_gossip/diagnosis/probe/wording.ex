defmodule NativeGossip.Diagnosis.Probe.Wording do
  @moduledoc false
  # Turns the result of a probe into a finding. It derives the facts that the finding's sentence
  # and its advice need, and says which connection the finding is about.

  alias NativeGossip.Diagnosis.Probe.{Evidence, Verdict}
  alias NativeGossip.Finding
  alias NativeGossip.Output.Words
  alias NativeGossip.Output.Findings.{Table, Template}
  alias NativeGossip.Resolve.Target
  alias NativeGossip.Topology.{Cookie, Setup}
  alias NativeGossip.Util.{Address, NodeName}

  @ending Table.tagged(:ending)

  @doc "Explains a `NativeGossip.Probe.Result` for a node with this setup."
  @spec finding(result :: struct, Setup.t()) :: Finding.t()
  def finding(%{cause: :kept_apart, facts: %{pair: [_, _] = pair}}, setup) do
    Finding.new(:kept_apart, [pair: pair, others: pair], setup)
  end

  # Such a node may be connected, because it has dialled this one.
  def finding(%{node: node, cause: :cookie_generated}, setup) do
    Finding.new(:cookie_generated, [node: node, flags_cancel?: Cookie.flags_cancel?()], setup)
  end

  def finding(%{node: node, cause: cause} = result, setup) do
    case Finding.new(cause, facts_for_sentence(result), setup) do
      %Finding{level: :info} = finding ->
        finding

      %Finding{seen: seen} = finding ->
        Evidence.append(%{finding | seen: "#{problem(finding, Words.node_name(node))}: #{seen}"})
    end
  end

  defp problem(%{code: code}, name) when code in @ending, do: "no lasting connection to #{name}"

  defp problem(%{facts: %{connected?: true}}, name),
    do: "#{name} is connected, but this node couldn't dial it"

  defp problem(_finding, name), do: "no connection to #{name}"

  defp facts_for_sentence(%{node: node, cause: cause, facts: facts}) do
    heard_over_ipv6? = facts.heard_from != nil and Address.family(facts.heard_from) == :inet6

    derived = %{
      node: node,
      epmd: {facts.address, facts.epmd_port},
      endpoint: {facts.address, facts.port},
      heard?: facts.heard_from != nil,
      heard_elsewhere?: Verdict.heard_elsewhere?(facts),
      itself?: facts.answered_as == "#{facts.ours}",
      same_host?: facts.heard_from != nil and Address.local?(facts.heard_from),
      shared_host_name?: shared_host_name?(node, facts),
      port_closed?: (facts.obstacle || cause) in [:port_refused, :port_filtered],
      loopback_peer?: Address.loopback_name?(node),
      fixed_host?: facts.host == "localhost" or Address.parse(facts.host) != :error,
      full_name?: name_kind(node) == :full,
      own_full_name?: name_kind(facts.ours) == :full,
      ipv6?: facts.family == :inet6 or heard_over_ipv6?
    }

    facts |> Map.from_struct() |> Map.merge(derived) |> spell_out_obstacle()
  end

  defp name_kind(node), do: Target.kind(NodeName.host(node))

  # Whether the node has our own host name, but runs on another host. A name like `localhost`
  # doesn't count, because it may lead into a tunnel.
  defp shared_host_name?(node, %{ours: ours, heard_from: heard_from}) do
    NodeName.host(node) == NodeName.host(ours) and not Address.loopback_name?(node) and
      heard_from != nil and not Address.local?(heard_from)
  end

  defp spell_out_obstacle(%{obstacle: nil} = facts), do: facts

  defp spell_out_obstacle(facts),
    do: %{facts | obstacle: Template.fill(Table.seen(facts.obstacle), facts)}
end
