defmodule NativeGossip.Output.Findings.Template do
  @moduledoc false
  # Replaces each `{name}` in a finding's sentences with that fact, or that part of the setup. The
  # name and the type of a fact decide its format.

  alias NativeGossip.Output.Words

  # In characters. Facts may come from the network, at any length.
  @longest_fact 300

  @spec fill(String.t(), map) :: String.t()
  def fill(template, facts) do
    Regex.replace(~r/{(\w+)}/, template, fn _, key -> fact(facts, key) end)
  end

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

  defp format(key, term) when key in ~w(epmd_module resolver other option suggestion),
    do: inspect(term)

  defp format("cluster", label), do: Words.label(label)
  defp format("allow", patterns), do: Words.list(patterns, &inspect/1)
  defp format(key, list) when is_list(list), do: Words.list(list, &format(key, &1))
  defp format(_key, address) when is_tuple(address), do: Words.address(address)
  defp format(_key, %{} = interface), do: Words.interface(interface)
  defp format(_key, value), do: to_string(value)

  defp reason(text) when is_binary(text), do: text |> String.split() |> Enum.join(" ")

  # Erlang's resolver returns `:nxdomain` in both of these cases.
  defp reason(:nxdomain), do: "the name is unknown, or no name server answers"
  defp reason(:other_family), do: "it only has addresses of the other IP family"

  defp reason({:targets, names}),
    do: "no target of its SRV records has an address (#{Words.list(names)})"

  defp reason(posix) when is_atom(posix) do
    case :inet.format_error(posix) do
      ~c"unknown POSIX error" ++ _ -> "#{posix}"
      text -> "#{text} (#{posix})"
    end
  end

  defp reason(term), do: inspect(term, limit: 20)
end
