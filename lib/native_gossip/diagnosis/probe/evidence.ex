defmodule NativeGossip.Diagnosis.Probe.Evidence do
  @moduledoc false
  # Adds the details of a failed attempt to its finding. A reader who knows the cluster may see a
  # cause in them that no rule could.

  alias NativeGossip.Finding
  alias NativeGossip.Output.Words
  alias NativeGossip.Output.Findings.Template
  alias NativeGossip.Util.Address

  @doc "Adds what is known about the attempt to a finding's text, in parentheses."
  @spec append(Finding.t()) :: Finding.t()
  def append(%Finding{facts: facts} = finding) do
    case tried(facts) ++ fixed_port(facts) ++ detour(facts) ++ erlangs_reason(finding) do
      [] ->
        finding

      parts ->
        evidence = parts |> Enum.join("; ") |> Template.fill(facts)
        %{finding | seen: "#{finding.seen} (#{evidence})"}
    end
  end

  defp tried(%{family: family} = facts) when family != nil do
    ["tried #{target(facts)} over {family} with -proto_dist {proto_dist}"]
  end

  defp tried(_facts), do: []

  defp fixed_port(%{fixed_port?: true}), do: ["the port is this node's -erl_epmd_port"]
  defp fixed_port(_facts), do: []

  defp detour(%{heard_on: heard_on, routed_on: routed_on})
       when heard_on != nil and routed_on != nil and heard_on != routed_on do
    ["the route takes {routed_on}, but heartbeats arrive on {heard_on}"]
  end

  defp detour(_facts), do: []

  # The text of these two findings already includes Erlang's reason.
  defp erlangs_reason(%{code: code}) when code in [:tls_both, :connect_crashed], do: []
  defp erlangs_reason(%{facts: %{said: said}}) when said != nil, do: ["Erlang's reason: {said}"]
  defp erlangs_reason(_finding), do: []

  defp target(%{tried: [_, _ | _] = tried}) do
    Enum.map_join(tried, ", ", fn {endpoint, cause} ->
      "#{Words.address(endpoint)} [#{cause}]"
    end)
  end

  defp target(%{port: port}) when port != nil, do: "{endpoint}"
  defp target(%{epmd_port: port}) when port != nil, do: "{epmd}"
  defp target(_facts), do: "{host}"

  @doc "The name of the interface that the route to another host takes."
  @spec route(:inet.ip_address()) :: String.t() | nil
  def route(address) do
    source = if not Address.local?(address), do: Address.source_for(address)
    interfaces = Address.interfaces(Address.family(address))
    Enum.find_value(interfaces, &if(&1.address == source, do: &1.name))
  end
end
