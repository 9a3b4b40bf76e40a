defmodule NativeGossip.Topology.SeedsTest do
  @moduledoc "The test plays the name server, the loop and the timer."
  use ExUnit.Case

  alias NativeGossip.Dev.LogLines
  alias NativeGossip.Options
  alias NativeGossip.Topology.Seeds

  @moduletag :capture_log

  @app {10, 0, 0, 1}
  @db {10, 0, 0, 2}

  setup do
    :ok = LogLines.attach(self(), prefix: "[libcluster:seeds] ")
    on_exit(&LogLines.detach/0)
  end

  def publish(test, targets, warnings), do: send(test, {:published, targets, warnings})

  defp start(config, overrides \\ []) do
    test = self()

    resolve = fn name, _family ->
      send(test, {:resolve, "#{name}", self()})
      receive do: (answer -> answer)
    end

    overrides =
      overrides ++ [resolve: resolve, send_after: fn _, _, ms -> send(test, {:pause, ms}) end]

    options = Options.validate!(config, :seeds)

    {:ok, seeds} =
      Seeds.start_link(
        %{topology: :seeds, options: options},
        [publish: {__MODULE__, :publish, [test]}, sources: {Function, :identity, [[@app]]}] ++
          overrides
      )

    assert_received {:published, literals, []}
    {seeds, literals}
  end

  defp answer(name, answer) do
    assert_receive {:resolve, ^name, resolver}
    send(resolver, answer)
    assert_receive {:published, targets, warnings}
    {targets, Keyword.keys(warnings)}
  end

  test "each address is a target once per port, and a slow name delays no other" do
    assert {_, [{@app, 1}]} = start(seeds: ["hangs", "app:1", "10.0.0.1:1", "app:2"])

    assert {[{@app, 1}, {@db, 1}, {@app, 2}, {@db, 2}], []} =
             answer("app", {:ok, [@db, @app, @db]})
  end

  test "a name that stops resolving keeps its addresses, is retried sooner, and is logged once" do
    {seeds, []} = start(seeds: "app:1")
    assert answer("app", {:ok, [@app]}) == {[{@app, 1}], []}
    assert_receive {:pause, 30_000}
    assert_received {:line, :info, "resolved the seed app to 10.0.0.1"}

    for failure <- [{:error, :nxdomain}, {:ok, []}, {:ok, [{0xFD00, 0, 0, 0, 0, 0, 0, 1}]}] do
      send(seeds, :round)
      assert answer("app", failure) == {[{@app, 1}], [:seed_unresolved]}
      assert_receive {:pause, 5_000}
    end

    assert_received {:line, :warning, "[seed_unresolved] can't resolve the seed app: " <> _}
    refute_received {:line, _, _}
    send(seeds, :round)
    assert answer("app", {:ok, [@db]}) == {[{@db, 1}], []}
  end

  test "a name that leads to no peer is resolved again sooner" do
    {seeds, []} = start(seeds: "app:1")
    answer("app", {:ok, [@db]})
    assert_receive {:pause, 5_000}
    send(seeds, :round)
    answer("app", {:ok, [@app, @db]})
    assert_receive {:pause, 30_000}
  end

  test "a resolver that hangs or crashes resolves nothing" do
    start(seeds: "app")
    assert answer("app", {:ok, :not_a_list}) == {[], [:seed_unresolved]}
    start([seeds: "hangs"], timeout: 1)
    assert_receive {:published, [], [seed_unresolved: %{name: "hangs", reason: :timeout}]}
  end

  test "only 256 targets are used, starting with the configured addresses" do
    {_, [literal]} = start(seeds: ["app", "10.1.0.1"])
    many = for a <- 0..3, b <- 0..99, do: {10, 0, a, b}
    assert {[^literal | rest], [:seeds_cut]} = answer("app", {:ok, many})
    assert length(rest) == 255
    assert_receive {:line, :warning, "[seeds_cut] " <> _}
  end
end
