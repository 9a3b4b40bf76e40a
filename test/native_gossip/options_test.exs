defmodule NativeGossip.OptionsTest do
  use ExUnit.Case, async: true

  alias NativeGossip.Options

  @wrong [
    port: [0, 65_536, "0", 45_892.0, nil],
    if_addr: [
      "localhost",
      <<255>>,
      "1.2.3.256",
      "fe80::1%eth0",
      {1, 2, 3},
      {1, 2, 3, 256},
      {1, 2, 3, "4"},
      {0, 0, 0, 0, 0, 0xFFFF, -1, 0},
      ["127.0.0.1"],
      nil
    ],
    multicast_if: [
      {0, 0, 0},
      :eth0,
      [],
      ["eth0" | "eth1"],
      # Mistyped addresses.
      "10.0.0.300",
      "1.2.3.4.5",
      "10.0.0.x",
      "10.0.0.5:4000",
      "10.0.0.0/24",
      "fe80::zz",
      "fe80::1%eth0",
      "[fe80::1]",
      "fe80:1",
      "02:42:ac:11:00:02",
      # No interface has such a name.
      "eth0:",
      ":1",
      ".10.0.0.5",
      "eth\u0000",
      "eth/0",
      <<"eth", 255>>,
      String.duplicate("e", 256)
    ],
    multicast_addr: ["ff02::1%eth0", nil],
    multicast_ttl: [-1, 256, "1.5", nil],
    broadcast_only: ["maybe", 1, :no],
    secret: ["", " ", "\t \r\n", "\u00A0", []],
    seal: [nil, "nil", 0],
    authentication: [nil, "require", true, [:required]],
    cluster: ["", " ", :blue, ["blue"], 1, <<255>>, String.duplicate("b", 256)],
    allow: [
      "",
      [],
      :all,
      ["*" | "*"],
      # The name of a node has one @ and no white space.
      "app-1",
      "app@",
      "@10.0.0.1",
      "a@b@c",
      "*@*@*",
      "app *@*",
      <<"app@", 255>>,
      String.duplicate("*", 256)
    ],
    seeds: [
      :app,
      ["app" | "db"],
      %{"app" => 4000},
      # Mistyped addresses.
      "10.0.0.300",
      "10.0.0",
      "10.0.0.300:4000",
      "fd00::zz",
      "fe80::1%eth0",
      "[fd00::5",
      "[fd00::5]]",
      "[app]:4000",
      "1:2:3:4:5:6:7:8:4000",
      {1, 2, 3},
      # No host has such a name.
      "app internal",
      "äpp.internal",
      <<"app", 255>>,
      "http://app",
      "a@app",
      # No port.
      "app:",
      "app:0",
      "app:65536",
      "app:http",
      ":4000",
      "[fd00::5]:",
      "[fd00::5]4000",
      {"app", 0},
      {"app", "http"},
      {"app:4000", 4000},
      {:app, 4000},
      {{1, 2, 3}, 4000}
    ],
    heartbeat_interval: [0, 3_600_001, 5.0, nil],
    max_peers: [0, 100_001, nil],
    receive_limit: [0, 1_000_001, :infinity],
    probe: [nil, "", 0],
    warn_unnamed: [nil],
    warn_interfaces: [nil],
    repair: [nil, :all, "tcp", 1],
    down_after: [1_999, false, "4 s"],
    broadcast_fallback: [nil, 2],
    resolve: [nil, "maybe"]
  ]

  test "the list of wrong values has every option" do
    options = Options.validate!([], :lan) |> Map.from_struct() |> Map.keys()
    assert Enum.sort(Keyword.keys(@wrong)) == Enum.sort(options)
  end

  for {option, values} <- @wrong do
    test "a wrong #{option} is refused with what was expected and given" do
      for value <- unquote(Macro.escape(values)) do
        message = refusal([{unquote(option), value}])
        assert message =~ "topology :lan, option #{inspect(unquote(option))} of"
        assert message =~ ~r/: expected .+, got: /
        assert message =~ "got: #{inspect(value)}"
      end
    end
  end

  test "the error shows the wrong element of a list" do
    for {option, wrong} <- [multicast_if: "10.0.0.300", seeds: "app:0", allow: nil, secret: ""],
        right = if(option == :allow, do: "app-*", else: "app"),
        do: assert(refusal([{option, [right, wrong]}]) =~ "got: #{inspect(wrong)}")
  end

  test "lists are limited" do
    limits = [{:seeds, 256, "app"}, {:allow, 64, "app@"}, {:secret, 8, "s"}]

    for {option, max, prefix} <- limits do
      values = for n <- 0..max, do: "#{prefix}#{n}"
      assert %{^option => taken} = Options.validate!([{option, Enum.take(values, max)}], :lan)
      assert length(taken) == max
      assert refusal([{option, values}]) =~ "a list of 1 to #{max}"
    end
  end

  test "a charlist gets the advice to write a string" do
    for {option, given} <- [
          multicast_if: ~c"eth0",
          multicast_if: ["eth0", ~c"größe"],
          multicast_addr: ~c"233.252.1.32",
          cluster: ~c"blue",
          allow: ~c"*@*",
          seeds: ["app", ~c"db"],
          secret: ~c"hunter2",
          secret: ["hunter2", ~c"hunter2"]
        ],
        do: assert(refusal([{option, given}]) =~ "; this is a charlist: write a string")

    refute refusal(multicast_if: [1, 2]) =~ "charlist"
  end

  test "{:system, variable} gets the advice to call System.fetch_env!/1, in lists too" do
    for {option, _} <- @wrong,
        given <- [{:system, "IT"}, {:system, "IT", "default"}],
        do: assert(refusal([{option, given}]) =~ "System.fetch_env!/1")

    for option <- [:secret, :seeds, :multicast_if, :allow],
        do: assert(refusal([{option, [{:system, "IT"}, "eth0"]}]) =~ "System.fetch_env!/1")
  end

  test "no error shows a secret" do
    for config <- [
          [secret: :hunter2],
          [secret: ~c"hunter2"],
          [secret: ["a", ~c"hunter2"]],
          [secret: ["hunter2" | "hunter2"]],
          [secret: ["hunter2", ""]],
          [secret: {:system, "IT", "hunter2"}],
          [secret: for(n <- 1..9, do: "hunter2 #{n}")],
          [secert: "hunter2"],
          [{"secret", "hunter2"}],
          %{secret: "hunter2"}
        ],
        do: refute(refusal(config) =~ "hunter2")
  end

  test "inspected options don't show the secret" do
    options = Options.validate!([secret: "hunter2"], :lan)
    assert %Options{secret: ["hunter2"]} = options
    refute inspect(options, limit: :infinity, printable_limit: :infinity) =~ "hunter2"
  end

  test "a config that isn't a keyword list is refused" do
    for config <- [%{port: 1}, [{"port", 1}], nil],
        do: assert(refusal(config) =~ "expected a keyword list")
  end

  test "docs/configuration.md has the table of options" do
    assert File.read!("docs/configuration.md") =~ Options.table()
  end

  defp refusal(config) do
    assert_raise(ArgumentError, fn -> Options.validate!(config, :lan) end).message
  end
end
