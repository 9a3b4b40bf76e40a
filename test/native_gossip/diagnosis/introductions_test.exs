defmodule NativeGossip.Diagnosis.IntroductionsTest do
  use ExUnit.Case, async: true

  @moduletag :slow

  alias NativeGossip.Dev.{Await, Beam, Epmd}
  alias NativeGossip.Diagnosis.{Causes, Introductions}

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

  # Notes that `global` failed to dial a node this long ago.
  defp fail_dial(beam, name, age_ms) do
    at = Beam.call(beam, NativeGossip.Util.Clock, :now, []) - age_ms
    Beam.call(beam, :ets, :insert, [Causes, {{name, :unreached}, {true, at}}])
  end

  test "a failed dial counts for 30 s", %{epmd: epmd} do
    a = beam(epmd, "a")
    fail_dial(a, "recent@h", 20_000)
    fail_dial(a, "old@h", 31_000)
    assert missing(a) == ["recent@h"]
  end

  # Makes a peer run this code for each question about a `name`, and then deny that node.
  defp answer_with(beam, code) do
    module = """
    defmodule NativeGossip.Topology.Hearsay do
      def tell(name) when is_binary(name) do
        #{code}
        nil
      end
    end
    """

    Beam.call(beam, Code, :put_compiler_option, [:ignore_module_conflict, true])
    Beam.call(beam, Code, :compile_string, [module])
  end

  test "the peers are asked about all failed nodes at once", %{epmd: epmd} do
    [a, b] = for name <- ~w(a b), do: beam(epmd, name)
    assert Beam.call(a, Node, :connect, [b.name])

    # The peer only answers once it has all six questions.
    answer_with(b, ~S"""
    :persistent_term.put({:asked, name}, true)
    asked? = &:persistent_term.get({:asked, "old#{&1}@h"}, false)
    Enum.find(Stream.interval(10), fn _ -> Enum.all?(1..6, asked?) end)
    """)

    for n <- 1..6, do: fail_dial(a, "old#{n}@h", 3_000)
    assert missing(a) == []
  end

  test "a question doesn't dial a peer that has left since the round began", %{epmd: epmd} do
    [a | peers] = for name <- ~w(a b c), do: beam(epmd, name, ~w(-connect_all false))
    for peer <- peers, do: assert(Beam.call(a, Node, :connect, [peer.name]))

    # A first answer has to load the code, and the other peer would be asked meanwhile.
    Beam.call_all(peers, NativeGossip.Topology.Hearsay, :tell, ["#{a.name}"])

    # The first answer ends all connections, and doesn't satisfy the asker.
    ask = """
    :net_kernel.monitor_nodes(true)
    drop_all = fn _place -> Enum.each(Node.list(), &Node.disconnect/1) end
    {:error, _unknown} = NativeGossip.Resolve.Hearsay.ask("#{a.name}", drop_all)
    {:messages, changes} = Process.info(self(), :messages)
    Keyword.keys(changes)
    """

    {changes, _binding} = Beam.call(a, Code, :eval_string, [ask])
    assert Beam.connected(a) == []
    refute :nodeup in changes
  end

  test "a node with connect_all false neither introduces nor is introduced", %{epmd: epmd} do
    [a, b] = for name <- ~w(a b), do: beam(epmd, name)
    [hub, leaf] = for name <- ~w(hub leaf), do: beam(epmd, name, ~w(-connect_all false))
    for other <- [a, b], do: assert(Beam.call(hub, Node, :connect, [other.name]))
    assert Beam.call(leaf, Node, :connect, [hub.name])

    assert Enum.map([a, leaf], &missing/1) == [[], []]
  end
end
