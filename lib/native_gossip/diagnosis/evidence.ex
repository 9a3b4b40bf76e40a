defmodule NativeGossip.Diagnosis.Evidence do
  @moduledoc false
  # What was seen of a connection. A reader who knows the cluster finds causes in it that no rule could.

  alias NativeGossip.Finding
  alias NativeGossip.Options.Address
  alias NativeGossip.Output.Words

  @doc "Adds those of a finding's facts that are known to its text."
  @spec append(Finding.t()) :: Finding.t()
  def append(%{facts: facts} = finding) do
    detour? = facts[:heard_on] && facts[:routed_on] not in [nil, facts.heard_on]

    parts = [
      facts[:family] && "tried #{target(facts)} over {family} with -proto_dist {proto_dist}",
      facts[:fixed_port?] && "the port is this node's -erl_epmd_port",
      detour? && "the route takes {routed_on}, but heartbeats arrive on {heard_on}",
      facts[:said] && finding.code not in [:tls_both, :connect_crashed] &&
        "Erlang's reason: {said}"
    ]

    case Enum.filter(parts, & &1) do
      [] ->
        finding

      parts ->
        %{finding | seen: "#{finding.seen} (#{Finding.fill(Enum.join(parts, "; "), facts)})"}
    end
  end

  defp target(%{tried: [_, _ | _] = tried}),
    do:
      Enum.map_join(tried, ", ", fn {endpoint, cause} ->
        "#{Words.address(endpoint)} [#{cause}]"
      end)

  defp target(%{port: port}) when port != nil, do: "{endpoint}"
  defp target(%{epmd_port: port}) when port != nil, do: "{epmd}"
  defp target(_facts), do: "{host}"

  @doc "The interface that leads to another host. Connecting a UDP socket sends nothing; it closes with the caller."
  @spec route(:inet.ip_address()) :: String.t() | nil
  def route(address) do
    family = Address.family(address)

    with false <- Address.local?(address),
         {:ok, socket} <- :gen_udp.open(0, [family, active: false]),
         :ok <- :gen_udp.connect(socket, address, 9),
         {:ok, {source, _port}} <- :inet.sockname(socket) do
      Enum.find_value(Address.interfaces(family), &(&1.address == source && &1.name))
    else
      _none -> nil
    end
  end
end
