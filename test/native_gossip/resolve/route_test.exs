defmodule NativeGossip.Resolve.RouteTest do
  use ExUnit.Case, async: true

  alias NativeGossip.Resolve.Route

  @vpn {10, 8, 0, 6}
  @lan {10, 0, 0, 6}
  @ipv6 {0xFD00, 0, 0, 0, 0, 0, 0, 6}
  @place %{addresses: [@lan, @ipv6], port: 9100, source: @lan, gone: false, unreachable: false}

  test "Erlang's way is always tried, and first if the peer is gone" do
    assert Route.ways(@place) == [:heartbeats, :erlang]
    assert [:erlang | _] = Route.ways(%{@place | gone: true})
  end

  test "the address of the name comes before the proven ones of the carrier's family" do
    assert Route.candidates({:ok, @vpn}, @place, :inet) == [{@vpn, 9100}, {@lan, 9100}]
    assert Route.candidates({:ok, @lan}, @place, :inet) == [{@lan, 9100}]
    assert Route.candidates({:error, :nxdomain}, @place, :inet6) == [{@ipv6, 9100}]
  end

  test "a source that isn't proven is no candidate, and epmd stands in for a missing port" do
    assert Route.candidates({:ok, @vpn}, %{@place | addresses: [], port: 0}, :inet) == [
             {@vpn, :epmd}
           ]
  end

  test "an address only loses its place if it accepted a dial that failed" do
    candidates = Route.candidates({:ok, @vpn}, @place, :inet)
    failed = %{@place | unreachable: true}

    assert Route.demote(candidates, @vpn, failed) == Enum.reverse(candidates)
    assert Route.demote(candidates, nil, failed) == candidates
    assert Route.demote(candidates, @vpn, @place) == candidates
  end

  test "the only proven address needs no check if the name leads there or nowhere" do
    assert Route.sure({:ok, @lan}, @place, :inet) == {:ok, {@lan, 9100}}
    assert Route.sure({:error, :nxdomain}, @place, :inet) == {:ok, {@lan, 9100}}
    assert Route.sure({:ok, @vpn}, @place, :inet) == :unsure
    assert Route.sure({:error, :timeout}, @place, :inet) == :unsure

    for doubt <- [%{gone: true}, %{unreachable: true}, %{port: 0}, %{addresses: [@lan, @vpn]}],
        lookup <- [{:ok, @lan}, {:error, :nxdomain}] do
      assert Route.sure(lookup, Map.merge(@place, doubt), :inet) == :unsure
    end
  end
end
