defmodule NativeGossip.Topology.Seeds.SeedListTest do
  use ExUnit.Case, async: true

  alias NativeGossip.Options
  alias NativeGossip.Topology.Seeds.SeedList

  @app {10, 0, 0, 1}
  @db {10, 0, 0, 2}

  defp list(seeds), do: %SeedList{seeds: Options.validate!([seeds: seeds], :seeds).seeds}

  # Learns the first answer that comes. The name "hangs" never gets one.
  defp answer(list, answer, options \\ []) do
    resolver = fn name, _family ->
      if name == "hangs", do: Process.sleep(:infinity), else: answer || exit(:crash)
    end

    answers = SeedList.look_up(list, :inet, resolver, options[:timeout] || :infinity)
    [{name, answer}] = Enum.take(answers, 1)
    list |> SeedList.learn(name, answer, options[:peers] || [], options[:at] || 0) |> elem(1)
  end

  test "each seed has its own targets, and a slow name delays no other" do
    list = list(["hangs", "app:1", "10.0.0.1:1", "app:2"])
    assert SeedList.targets(list) == [[{@app, 1}]]

    assert SeedList.targets(answer(list, {:ok, [@app, @db]})) ==
             [[{@app, 1}], [{@app, 1}, {@db, 1}], [{@app, 2}, {@db, 2}]]
  end

  test "a name that stops resolving keeps its addresses" do
    list = answer(list("app:1"), {:ok, [@app]})

    for reason <- [:nxdomain, :other_family] do
      failed = answer(list, {:error, reason})
      assert SeedList.targets(failed) == [[{@app, 1}]]
      assert [seed_unresolved: %{name: "app", reason: ^reason}] = SeedList.warnings(failed)

      repaired = answer(failed, {:ok, [@db]})
      assert {SeedList.targets(repaired), SeedList.warnings(repaired)} == {[[{@db, 1}]], []}
    end
  end

  test "a name keeps the address of a peer for as long as that is connected" do
    list = list("app:1") |> answer({:ok, [@app]}) |> answer({:ok, [@db]}, peers: [@app])
    assert SeedList.targets(list) == [[{@app, 1}, {@db, 1}]]
    assert SeedList.targets(answer(list, {:ok, [@db]}, peers: [])) == [[{@db, 1}]]
  end

  test "for 15 s, a name that doesn't resolve is an info and is tried every second" do
    first = answer(list("app"), {:error, :nxdomain})

    for {at, level, pause} <- [{14_999, :info, 1_000}, {15_000, :warning, 5_000}] do
      list = answer(first, {:error, :nxdomain}, at: at)
      [seed_unresolved: fields] = SeedList.warnings(list)
      assert NativeGossip.Events.level(:seed_unresolved, fields) == level
      assert SeedList.pause(list, []) == pause
    end
  end

  test "a name that leads to no peer is resolved again sooner" do
    assert SeedList.pause(answer(list("app"), {:ok, [@db]}), [@app]) == 5_000
    assert SeedList.pause(answer(list("app"), {:ok, [@app, @db]}), [@app]) == 30_000
  end

  test "a resolver that hangs or crashes resolves nothing" do
    assert [seed_unresolved: _] = SeedList.warnings(answer(list("app"), nil))

    assert [seed_unresolved: %{name: "hangs", reason: :timeout}] =
             SeedList.warnings(answer(list("hangs"), nil, timeout: 1))
  end

  # Runs a round in which the lookups of `dead` time out. Returns the names in the order of their
  # answers.
  defp round(list, dead) do
    resolver = fn
      "unknown", _family -> {:error, :nxdomain}
      name, _family -> if name in dead, do: {:error, :timeout}, else: {:ok, [@app]}
    end

    list
    |> SeedList.look_up(:inet, resolver, :infinity)
    |> Enum.map_reduce(list, fn {name, answer}, list ->
      {name, list |> SeedList.learn(name, answer, [], 0) |> elem(1)}
    end)
  end

  test "names that have timed out go last and take turns, until they answer again" do
    dead = ~w(a b c)
    assert {[_, _, _, _], list} = round(list(dead ++ ["unknown"]), dead)
    assert {["unknown", first], list} = round(list, dead)
    assert {["unknown", second], list} = round(list, dead)
    assert {["unknown", third], list} = round(list, dead)
    assert Enum.sort([first, second, third]) == dead

    assert {["unknown", ^first, ^second, ^third], list} = round(list, [])
    assert {[_, _, _, _], _list} = round(list, dead)
  end

  test "a name that is back doesn't wait for its turn" do
    names = for n <- 1..20, do: "host#{n}"
    {order, list} = round(list(names), names)
    back = List.last(order)
    assert {[^back, _dead], _list} = round(SeedList.prefer(list, &(&1 == back)), names -- [back])
  end

  test "names that only seem to be back don't keep another from its turn" do
    dead = ~w(a b c)
    {_order, list} = round(list(["back" | dead]), ["back" | dead])
    next = fn _round, list -> list |> SeedList.prefer(&(&1 in dead)) |> round(dead) end
    {asked, _list} = Enum.flat_map_reduce(1..8, list, next)
    assert "back" in asked
  end

  @tag :slow
  test "a name that takes seconds to be unknown has timed out" do
    resolver = fn _name, _family -> with :ok <- Process.sleep(3_000), do: {:error, :nxdomain} end
    answers = SeedList.look_up(list("off.local"), :inet, resolver, :infinity)
    assert Enum.to_list(answers) == [{"off.local", {:error, :timeout}}]
  end

  test "only 256 targets are used, starting with the configured addresses" do
    many = for a <- 0..3, b <- 0..99, do: {10, 0, a, b}
    list = answer(list(["app", "10.1.0.1"]), {:ok, many})
    assert [[{{10, 1, 0, 1}, _port}], rest] = SeedList.targets(list)
    assert length(rest) == 255
    assert [seeds_cut: _] = SeedList.warnings(list)
  end
end
