defmodule NativeGossip.Topology.SeedListTest do
  use ExUnit.Case, async: true

  alias NativeGossip.Options
  alias NativeGossip.Topology.SeedList

  @app {10, 0, 0, 1}
  @db {10, 0, 0, 2}

  defp list(seeds), do: %SeedList{seeds: Options.validate!([seeds: seeds], :seeds).seeds}

  # Learns the first answer that comes. The name "hangs" never gets one.
  defp answer(list, answer, timeout \\ :infinity) do
    resolver = fn name, :inet ->
      if name == ~c"hangs", do: Process.sleep(:infinity), else: answer
    end

    [{name, answer}] = list |> SeedList.look_up(:inet, resolver, timeout) |> Enum.take(1)
    list |> SeedList.learn(name, answer) |> elem(1)
  end

  test "each address is a target once per port, and a slow name delays no other" do
    list = list(["hangs", "app:1", "10.0.0.1:1", "app:2"])
    assert SeedList.targets(list) == {[{@app, 1}], []}

    assert SeedList.targets(answer(list, {:ok, [@db, @app, @db]})) ==
             {[{@app, 1}, {@db, 1}, {@app, 2}, {@db, 2}], []}
  end

  test "a name that stops resolving keeps its addresses, and is retried sooner" do
    list = answer(list("app:1"), {:ok, [@app]})

    for failure <- [{:error, :nxdomain}, {:ok, []}, {:ok, [{0xFD00, 0, 0, 0, 0, 0, 0, 1}]}] do
      failed = answer(list, failure)
      assert {[{@app, 1}], [seed_unresolved: %{name: "app"}]} = SeedList.targets(failed)
      assert SeedList.pause(failed, [@app]) == 5_000
      assert SeedList.targets(answer(failed, {:ok, [@db]})) == {[{@db, 1}], []}
    end
  end

  test "a name that leads to no peer is resolved again sooner" do
    assert SeedList.pause(answer(list("app"), {:ok, [@db]}), [@app]) == 5_000
    assert SeedList.pause(answer(list("app"), {:ok, [@app, @db]}), [@app]) == 30_000
  end

  test "a resolver that hangs or crashes resolves nothing" do
    assert {[], [seed_unresolved: _]} = SeedList.targets(answer(list("app"), {:ok, :not_a_list}))

    assert SeedList.targets(answer(list("hangs"), nil, 1)) ==
             {[], [seed_unresolved: %{name: "hangs", reason: :timeout}]}
  end

  test "only 256 targets are used, starting with the configured addresses" do
    many = for a <- 0..3, b <- 0..99, do: {10, 0, a, b}
    list = answer(list(["app", "10.1.0.1"]), {:ok, many})
    assert {[{{10, 1, 0, 1}, _port} | rest], [seeds_cut: _]} = SeedList.targets(list)
    assert length(rest) == 255
  end
end
