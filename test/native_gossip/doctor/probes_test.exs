defmodule NativeGossip.Doctor.ProbesTest do
  use ExUnit.Case, async: true

  alias NativeGossip.Doctor.Probes

  test "in a large cluster, failing peers and possible consoles are among those probed" do
    peer = &%{name: &1, state: :connected, hidden: &1 == "console"}
    nodes = Enum.map(Enum.map(1..20, &"app#{&1}") ++ ["console", "failing"], peer)
    chosen = Probes.choose(%{nodes: nodes, failing: %{"failing" => %{problem: :unstable}}})

    assert ["failing", "console", "app1" | _] = Enum.map(chosen, & &1.name)
    assert length(chosen) == 16
  end
end
