defmodule NativeGossip.Options.ChildTest do
  use ExUnit.Case, async: true

  alias NativeGossip.Options

  defp options(given) do
    {:lan, spec} = Options.Child.topology([secret: "the secret of this test"] ++ given)
    options = Options.validate!(spec[:config], :lan)
    assert Options.Checks.warnings(options, spec[:config]) == []
    {options.multicast_if, options.broadcast_fallback, options.warn_interfaces}
  end

  test "with a secret, the child uses all interfaces and the fallback by default" do
    assert options([]) == {:all, true, false}
    assert options(multicast_if: nil, broadcast_only: "false") == {:all, true, false}
    assert options(multicast_if: "", seeds: nil) == {:all, true, false}
    assert options(multicast_if: "eth0") == {["eth0"], true, true}
    assert options(broadcast_fallback: "no") == {:all, false, false}
  end

  test "the fallback doesn't carry heartbeats beyond a group of their own, or off their host" do
    assert options(multicast_addr: "233.252.1.33") == {:all, false, false}

    for ttl <- [0, "0", " 0\n", "00"] do
      assert options(multicast_ttl: ttl) == {:all, false, false}
    end
  end

  test "without a secret, options for other hosts warn, unless the loopback is named" do
    for {given, expected?} <- [
          {[], true},
          {[seeds: nil, multicast_if: nil], true},
          {[seeds: " "], true},
          {[seeds: ["tasks.app"]], false},
          {[authentication: "required\n", multicast_if: "eth0"], false},
          {[seeds: "app", multicast_if: " 127.0.0.1\n"], true},
          {[authentication: :required, multicast_if: {127, 0, 0, 1}], true},
          {[authentication: :required, multicast_if: "::1"], true},
          {[authentication: :required, multicast_if: ["lo"]], true}
        ] do
      {:lan, [config: config]} = Options.Child.topology([secret: nil] ++ given)

      assert Options.Checks.warnings(Options.validate!(config, :lan), config) ==
               [option_warning: %{warning: :local_only, expected: expected?}]
    end
  end

  test "the child and the strategy name each other if they are mixed up" do
    state = %Cluster.Strategy.State{topology: :lan}

    assert_raise ArgumentError, ~r/strategy: NativeGossip.Strategy/, fn ->
      NativeGossip.start_link([state])
    end

    assert_raise ArgumentError, ~r/{NativeGossip, /, fn ->
      apply(NativeGossip.Strategy, :start_link, [[secret: "hunter2"]])
    end
  end

  test "a child that broadcasts gets no option that has no effect" do
    assert options(multicast_addr: " 10.0.0.255\n") == {nil, false, true}
    assert options(multicast_addr: "10.0.0.255", broadcast_only: "yes") == {nil, false, true}
  end
end
