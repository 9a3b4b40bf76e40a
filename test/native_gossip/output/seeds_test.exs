defmodule NativeGossip.Output.SeedsTest do
  use ExUnit.Case, async: true

  alias NativeGossip.Output.Seeds

  @addresses for n <- 0..255, do: {10, 0, 0, n}

  defp lines(seeds), do: Seeds.lines(%{seeds: seeds, node: :a@h, socket: %{target: {nil, 4000}}})

  defp seed(host, addresses) do
    heard = Enum.filter(addresses, &(&1 == {10, 0, 0, 200}))
    %{host: host, port: 4000, addresses: addresses, heard: heard, own: []}
  end

  test "256 seeds take six lines, which name those that are heard" do
    assert [first, _, _, _, _, last] =
             lines(for address <- @addresses, do: seed(address, [address]))

    assert first == "10.0.0.0: not heard"
    assert last == "251 more. Heard among them: 10.0.0.200"
  end

  test "a name with 256 addresses takes one short line" do
    assert [line] = lines([seed("app", @addresses)])
    assert line =~ ~r/^app: 10.0.0.200 \(heard\); 10.0.0.0, .{1,60} and 249 more \(not heard\)$/
  end

  test "a name without addresses isn't resolved" do
    assert lines([%{seed("app", []) | port: 4001}]) == ["app:4001: not resolved"]
  end
end
