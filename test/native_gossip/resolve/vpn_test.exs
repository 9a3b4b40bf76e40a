defmodule NativeGossip.Resolve.VpnTest do
  use ExUnit.Case, async: true

  alias NativeGossip.Dev.Beam
  alias NativeGossip.Resolve.{Target, Vpn}

  test "the interfaces are listed once for all addresses, and not for a default name" do
    beam = Beam.start_link()
    addresses = for n <- 1..8, do: {198, 51, 100, n}

    listings = fn host, named ->
      target = Beam.call(beam, Target, :new, ["app", host, :inet])
      Beam.call(beam, :erlang, :trace_pattern, [{:inet, :getifaddrs, 0}, true, [:call_count]])
      allowed? = Beam.call(beam, Vpn, :allows_any?, [target, addresses, named])
      {allowed?, Beam.call(beam, :erlang, :trace_info, [{:inet, :getifaddrs, 0}, :call_count])}
    end

    assert listings.("room2", nil) == {true, {:call_count, 0}}
    assert listings.("203.0.113.2", {203, 0, 113, 2}) == {false, {:call_count, 1}}
  end
end
