defmodule NativeGossip.DeprecatedTest do
  @moduledoc """
  Programs written for earlier commits. They call through apply/3 here, because direct calls warn.
  """
  use NativeGossip.Test.StrategyCase

  alias NativeGossip.{ClusterMap, Doctor, Events, Peer, Probe}
  alias NativeGossip.Test.{Listener, StandIn}

  test "the old lists and limits still have their values" do
    assert [:malformed, :doctor | _] = apply(Events, :refusals, [])
    assert [:connected, _, _, :backing_off, _, _, :down] = apply(Peer, :state_names, [])
    assert apply(ClusterMap, :timeouts, []) == {6_000, 500..600_000}

    for {link, recent?} <- [{%{heard_ms: 9}, true}, {%{heard_ms: 99_000}, false}, {nil, false}],
        do: assert(apply(ClusterMap, :recent?, [link, %{interval_ms: nil}]) == recent?)
  end

  test "old codes have their texts" do
    for cause <- [:busy, :half_open], do: assert(apply(Probe.Cause, :remedy, [cause]) =~ "Check")

    for kind <- [:epmd, :hangs],
        text <- [:expected, :remedy],
        do: assert(apply(Doctor.Kind, text, [kind]) =~ ~r/epmd|node/)
  end

  test "a probe takes its old option, and has its old facts" do
    port = Listener.answering(StandIn.status("nok"))

    assert %{cause: :kept_apart, facts: facts} =
             StandIn.probe_port(port, disconnected_by: :global)

    assert %{addresses: [{127, 0, 0, 1}], status: "nok"} = facts
    assert is_integer(facts.took_ms)
  end

  test "each entry of secret has a count, and a published one its own warning", %{port: port} do
    start(port, secret: ["somepassword", "somepassword"])
    assert NativeGossip.readiness(:lan).signed == [0, 0]
    assert [%{code: :secret_documented}, %{code: :alone}] = NativeGossip.status(:lan).findings
  end

  test "in a map, refused packets are a note, and a short secret is no fault", context do
    judged(context, start(context.port, secret: "short"), ["noise"])
    assert [%{kind: :refuses, note: true}] = NativeGossip.map(:lan).findings
  end
end
