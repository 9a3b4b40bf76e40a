defmodule NativeGossip.Output.Seeds do
  @moduledoc false
  # The seeds of a status as text: a line for each of the first ones, and one for the rest.

  import NativeGossip.Output.Words

  @listed 5

  @doc """
  Returns the lines. A node without a name, such as a doctor outside a node, sends nothing to its
  seeds and can't expect an answer. Its silent seeds are shown as "not asked" instead of "not
  heard".
  """
  @spec lines(status :: map) :: [String.t()]
  def lines(%{seeds: []}), do: ["none"]

  def lines(%{seeds: seeds, socket: %{target: {_group, port}}} = status) do
    unheard = if status.node, do: "not heard", else: "not asked"
    {first, rest} = Enum.split(seeds, @listed)
    Enum.map(first, &"#{as_given(&1, port)}: #{state(&1, unheard)}") ++ summary(rest)
  end

  defp as_given(%{host: name, port: port}, port) when is_binary(name), do: printable(name)

  defp as_given(%{host: name, port: own}, _port) when is_binary(name),
    do: "#{printable(name)}:#{own}"

  defp as_given(%{host: ip, port: port}, port), do: address(ip)
  defp as_given(%{host: ip, port: own}, _port), do: address({ip, own})

  defp state(%{addresses: []}, _unheard), do: "not resolved"
  defp state(%{host: ip} = seed, unheard) when is_tuple(ip), do: word(ip, seed, unheard)

  defp state(seed, unheard) do
    seed.addresses
    |> Enum.group_by(&word(&1, seed, unheard))
    |> Enum.sort()
    |> Enum.map_join("; ", fn {word, ips} -> "#{list(ips, &address/1)} (#{word})" end)
  end

  defp word(ip, seed, unheard) do
    cond do
      ip in seed.heard -> "heard"
      ip in seed.own -> "this host"
      true -> unheard
    end
  end

  defp summary([]), do: []

  defp summary(rest) do
    [
      "#{length(rest)} more. Heard among them: " <>
        "#{list(Enum.flat_map(rest, & &1.heard), &address/1)}"
    ]
  end
end
