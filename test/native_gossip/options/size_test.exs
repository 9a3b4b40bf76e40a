defmodule NativeGossip.Options.SizeTest do
  @moduledoc "Oversized and improper input gets a short `ArgumentError` that names the cause."
  use ExUnit.Case, async: true

  alias NativeGossip.{Await, Doctor, Options, Peer, Probe}

  defp refusal(function) do
    message = assert_raise(ArgumentError, function).message
    assert byte_size(message) < 500
    message
  end

  defp of_config(config), do: refusal(fn -> Options.validate!(config, :lan) end)

  defp hosts(count), do: Enum.map(1..count, &"host#{&1}.test")

  test "a list that is too long is counted, whatever its entries" do
    for {config, counts} <- [
          {[seeds: hosts(300)], "300 entries, where 256"},
          {[seeds: Enum.join(hosts(300), ",")], "300 entries, where 256"},
          {[seeds: ["no host" | hosts(299)]], "300 entries, where 256"},
          {[multicast_if: hosts(65)], "65 entries, where 64"},
          {[allow: List.duplicate("*", 65)], "65 entries, where 64"},
          {[secret: hosts(9)], "9 entries, where 8"},
          {[repair: List.duplicate(:global, 65)], "65 entries, where 64"},
          {List.duplicate({:port, 4000}, 257), "257 entries, where 256"}
        ],
        do: assert(of_config(config) =~ "got: #{counts} are allowed")
  end

  test "blank entries don't count" do
    text = Enum.map_join(hosts(256), &"#{&1},\r\n")

    for seeds <- [text, String.split(text, [",", "\n"])],
        do: assert(length(Options.validate!([seeds: seeds], :lan).seeds) == 256)

    assert Options.validate!([repair: ["global" | List.duplicate("", 64)]], :lan).repair == [
             :global
           ]

    assert Await.child_spec(nodes: Enum.map_join(1..1_100, &"blank_test#{&1}@host, \n"))
  end

  test "a huge number or text inside a value gives a short error too" do
    huge = Bitwise.bsl(1, 100_000)

    for value <- [[huge], {"host", huge}, [1 | huge], %{port: huge}] do
      for {name, _spec} <- Options.Schema.all(),
          do: assert(of_config([{name, value}]) =~ "64 bits")

      assert refusal(fn -> Await.child_spec(nodes: 1, timeout: value) end) =~ "64 bits"
      assert refusal(fn -> Probe.run(value) end) =~ "64 bits"
    end

    assert of_config(port: List.duplicate(String.duplicate("a", 2_000), 40)) =~ "aaa..."
  end

  test "the longest valid values pass" do
    seeds = for host <- hosts(256), do: String.pad_leading(host, 255, "a") <> ":45892"
    secrets = List.duplicate(String.duplicate("x", 10_000), 8)
    options = Options.validate!([seeds: Enum.join(seeds, ", "), secret: secrets], :lan)
    assert {length(options.seeds), options.secret} == {256, secrets}
  end

  test "no option takes a huge text or number" do
    for {name, _spec} <- Options.Schema.all(),
        huge <- [String.duplicate("1", 200_000), Bitwise.bsl(1, 100_000)] do
      assert of_config([{name, huge}]) =~ ~r/where 100000 are allowed|over 64 bits/
      child = Keyword.put([secret: "the secret of this test"], name, huge)
      assert refusal(fn -> Doctor.run(child: child) end) =~ ~r/100000 are allowed|over 64 bits/
    end
  end

  test "a secret and a seed's name have a limit, and the secret isn't shown" do
    message = of_config(secret: String.duplicate("hunter2", 2_000))
    assert message =~ ~r/up to 10000 bytes.*got: 14000 bytes/
    assert of_config(seeds: String.duplicate("a", 256)) =~ "up to 255 bytes"
  end

  test "too many names to wait for make no atoms" do
    names = Enum.map(1..3_000, &"size_test#{&1}@host")

    for nodes <- [names, Enum.join(names, ",")] do
      assert refusal(fn -> Await.child_spec(nodes: nodes) end) =~ "3000 entries, where 2048"
      assert refusal(fn -> NativeGossip.await(:lan, nodes: nodes) end) =~ "3000 entries"
    end

    assert_raise ArgumentError, fn -> String.to_existing_atom(hd(names)) end
  end

  test "no function takes a huge or improper list of options" do
    for options <- [List.duplicate({:timeout, 1_000}, 300), [{:timeout, 1_000} | :tail]],
        function <- [
          &NativeGossip.child_spec/1,
          &NativeGossip.await(:lan, &1),
          &NativeGossip.check!(:logger, &1),
          &NativeGossip.map(:lan, &1),
          &Await.child_spec/1,
          &Doctor.run/1,
          &Doctor.run(config: &1),
          &Options.validate!(&1, :lan),
          &Probe.run(:a@host, &1),
          &Probe.run(:a@host, outside: &1)
        ],
        do: assert_raise(ArgumentError, ~r/a keyword list/, fn -> function.(options) end)
  end

  test "no value may be an improper list" do
    for {name, _spec} <- Options.Schema.all(), do: of_config([{name, ["a@*" | "b@*"]}])
    refusal(fn -> Await.child_spec(nodes: [:a@host | :b@host]) end)
    refusal(fn -> NativeGossip.child_spec(connect: {Node, :connect, [1 | 2]}) end)
    refusal(fn -> apply(Peer, :table, [[:peer | :tail]]) end)

    # Without a secret, the child ignores this option.
    assert %{id: {NativeGossip, :lan}} = NativeGossip.child_spec(multicast_if: ["lo" | "eth0"])
  end

  test "no name may be a huge text" do
    huge = String.duplicate("a@", 100_000)

    for function <- [
          &NativeGossip.status/1,
          &NativeGossip.check!/1,
          &Doctor.run(to: &1),
          &Options.validate!([], &1),
          &Probe.run/1,
          &Probe.run(:a@host, heard_on: &1)
        ],
        do: assert(refusal(fn -> function.(huge) end) =~ "200000 bytes")
  end

  test "a flag of a task may be too long for an atom" do
    long = String.duplicate("a", 300)

    for {task, flags} <- [
          {Mix.Tasks.NativeGossip.Map, ["--node", "a@" <> long]},
          {Mix.Tasks.NativeGossip.Doctor, ["--topology", long]}
        ],
        do: assert_raise(Mix.Error, ~r/where 255 are allowed/, fn -> task.run(flags) end)
  end
end
