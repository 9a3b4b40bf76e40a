defmodule NativeGossip.Options.ChecksTest do
  use ExUnit.Case, async: true

  alias NativeGossip.Options
  alias NativeGossip.Options.Checks

  test "all addresses must be of the family of multicast_addr" do
    for {option, {v4, v6}} <- [
          if_addr: {"10.0.0.5", "fd00::5"},
          if_addr: {{0, 0, 0, 0}, "::"},
          if_addr: {"::ffff:10.0.0.5", {0xFD00, 0, 0, 0, 0, 0, 0, 5}},
          multicast_if: {["eth0", "10.0.0.5"], ["fd00::5", "eth0"]},
          seeds: {["app", {"10.0.0.5", 4000}], ["app", "[fd00::5]:4000"]}
        ],
        {group, right, wrong} <- [{"233.252.1.32", v4, v6}, {"ff02::4747", v6, v4}] do
      assert %{} = Options.validate!([{option, right}, multicast_addr: group], :lan)
      message = refusal([{option, wrong}, multicast_addr: group])
      assert message =~ "option #{inspect(option)} of"

      assert message =~
               "expected an address of the same family as multicast_addr (#{group}), got: "
    end
  end

  test "multicast_addr is a group, or an IPv4 address to broadcast to" do
    for config <- [
          [multicast_addr: "fd00::1"],
          [multicast_addr: "e0::1"],
          [multicast_addr: "ff02::1", broadcast_only: true]
        ],
        do: assert(refusal(config) =~ ~r/option :multicast_addr .+ broadcast_only, got: /)

    for address <- ["10.0.0.255", "255.255.255.255"],
        do: assert(warnings(broadcast_only: true, multicast_addr: address) == [])
  end

  test "a link-local address is refused where it would need a zone" do
    for {name, value} <- [if_addr: "fe80::1", seeds: ["fd00::1", "[febf::1]:4000"]] do
      message = refusal([{name, value}, multicast_addr: "ff02::4747"])
      assert message =~ "option #{inspect(name)}"
      assert message =~ "link-local"
    end

    assert Options.validate!([multicast_addr: "ff02::1", multicast_if: "fe80::1"], :lan)
  end

  test "authentication: :required and seal: false need a secret" do
    for {option, value} <- [authentication: :required, seal: false] do
      for config <- [[{option, value}], [{option, value}, secret: nil]],
          do: assert(refusal(config) =~ ~r/option #{inspect(option)} .+ set option secret/)

      assert %{} = Options.validate!([{option, value}, secret: "s3cret"], :lan)
    end
  end

  test "binding to one address gets a warning, except on Windows, where it receives multicast" do
    for {group, address, fine} <- [
          {"233.252.1.32", {127, 0, 0, 1}, ["0.0.0.0", "233.252.1.32"]},
          {"ff02::4747", {0xFD00, 0, 0, 0, 0, 0, 0, 5}, ["::", "ff02::4747"]}
        ] do
      config = [multicast_addr: group, if_addr: address]
      expected = {:option_warning, %{warning: :bound_to_one_address, address: address}}
      assert warnings(config, {:unix, :linux}) == [expected]
      assert warnings(config, {:win32, :nt}) == []

      for if_addr <- fine,
          do: assert(warnings([multicast_addr: group, if_addr: if_addr], {:unix, :linux}) == [])
    end
  end

  test "with broadcast_only, a multicast group and interfaces get a warning" do
    group = {:option_warning, %{warning: :broadcast_to_group, group: {233, 252, 1, 32}}}
    assert warnings(broadcast_only: true) == [group]

    config = [broadcast_only: true, multicast_addr: "10.0.0.255", multicast_if: "eth0"]
    assert warnings(config) == [{:option_warning, %{warning: :unused_interfaces}}]
  end

  test "a secret that is probably a mistake gets a warning" do
    long = "a secret that is long"
    lines = "the secret itself\n\nGive it to every node"

    for {secret, expected} <- [
          {nil, [:secret_nil]},
          {long, []},
          {String.duplicate("x", 16), []},
          {String.duplicate("x", 15), [:secret_short]},
          {[long, "short"], [:secret_short]},
          {long <> "\r\n", [:secret_padded]},
          {[long, " " <> long], [:secret_padded]},
          {"hunter2\n", [:secret_padded, :secret_short]},
          {lines, [:secret_several_lines]},
          {[long, lines <> "\n"], [:secret_several_lines]},
          # Random bytes may have any value.
          {<<0x20, 0xFF, 0x80, 0::64, ?\n, 0::64, 0x0A>>, []}
        ] do
      warnings = warnings(secret: secret)
      assert for({:option_warning, %{warning: warning}} <- warnings, do: warning) == expected
    end

    assert warnings([]) == []
  end

  test "without a secret, all ways to name the loopback get the same warning" do
    for loopback <- ["127.0.0.1", "127.0.0.2", "lo", "lo0", ["lo", "127.0.0.1"]] do
      assert warnings(secret: nil, multicast_if: loopback) ==
               [option_warning: %{warning: :local_only, expected: true}]
    end

    for config <- [[multicast_if: ["lo", "eth0"]], [multicast_if: "lo", seeds: "db"]] do
      assert warnings([secret: nil] ++ config) == [option_warning: %{warning: :secret_nil}]
    end
  end

  test "no warning shows a secret" do
    for secret <- ["hunter2", "hunter2\n", "hunter2\nhunter2"],
        {name, fields} <- warnings(secret: secret) do
      refute NativeGossip.Events.sentence(name, fields) =~ "hunter2"
      refute inspect(fields) =~ "hunter2"
    end
  end

  defp warnings(config, os \\ :os.type()),
    do: Checks.warnings(Options.validate!(config, :lan), config, os)

  defp refusal(config) do
    assert_raise(ArgumentError, fn -> Options.validate!(config, :lan) end).message
  end
end
