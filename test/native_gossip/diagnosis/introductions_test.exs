defmodule NativeGossip.Diagnosis.IntroductionsTest do
  use ExUnit.Case, async: true

  @moduletag :slow

  alias NativeGossip.Dev.{Await, Beam, Epmd}
  alias NativeGossip.Diagnosis.Introductions

  setup do
    %{epmd: Epmd.start_link().port}
  end

  defp beam(epmd, name, args \\ []) do
    options = [epmd_port: epmd, name: "#{name}@127.0.0.1", args: args]
    Beam.start_link([applications: [:native_gossip]] ++ options)
  end

  defp missing(beam), do: Beam.call(beam, Introductions, :missing, [])

  test "a node that couldn't reach this one is missing, until a peer denies it", %{epmd: epmd} do
    [a, b] = for name <- ~w(a b), do: beam(epmd, name)
    Beam.call(a, :erlang, :send, [:global_name_server, {:lost_connection, :old@h, 1, 1, a.name}])
    Beam.call(a, :global, :info, [])
    assert missing(a) == ["old@h"]

    assert Beam.call(a, Node, :connect, [b.name])
    assert missing(a) == []
  end

  test "just after a failed dial or a cut, a peer's denial doesn't count", %{epmd: epmd} do
    [a, b] = for name <- ~w(a b), do: beam(epmd, name)
    assert Beam.call(a, Node, :connect, [b.name])

    for failure <- [
          "NativeGossip.Diagnosis.Causes.put(:old@h, :unreached, true)",
          "send(:global_name_server, {:lost_connection, :new@h, 1, 1, :old@h}); :global.info()"
        ] do
      code = "#{failure}; #{inspect(Introductions)}.missing()"
      assert {["old@h"], _binding} = Beam.call(a, Code, :eval_string, [code])
      Await.until("it has gone", fn -> missing(a) end, &(&1 == []))
    end
  end

  test "a node with connect_all false neither introduces nor is introduced", %{epmd: epmd} do
    [a, b] = for name <- ~w(a b), do: beam(epmd, name)
    [hub, leaf] = for name <- ~w(hub leaf), do: beam(epmd, name, ~w(-connect_all false))
    for other <- [a, b], do: assert(Beam.call(hub, Node, :connect, [other.name]))
    assert Beam.call(leaf, Node, :connect, [hub.name])

    assert Enum.map([a, leaf], &missing/1) == [[], []]
  end
end
