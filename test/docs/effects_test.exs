defmodule NativeGossip.Docs.EffectsTest do
  use ExUnit.Case, async: true

  alias NativeGossip.Dev.{Beam, Epmd, FreePort, Lan, Mesh}
  alias NativeGossip.Test.Global

  test "the manual's commands remove all that we add to Logger, and nodes still connect" do
    epmd = Epmd.start_link()
    [one, _other] = beams = for name <- ~w(a b), do: Global.start(epmd, name)

    commands = Regex.scan(~r/:logger\.remove_\w+\(.+?\)/, File.read!("docs/effects.md"))
    assert [_filter, _handler] = commands

    for [command] <- commands do
      assert {:ok, []} = Beam.call(one, Code, :eval_string, [command])
    end

    port = FreePort.udp()
    Enum.each(beams, &Lan.join(&1, port: port, multicast_if: "127.0.0.1"))
    Mesh.await(beams)

    %{primary: primary, handlers: handlers} = Beam.call(one, :logger, :get_config, [])
    added = Enum.map(handlers, & &1.id) ++ Keyword.keys(primary.filters)
    assert Enum.filter(added, &(inspect(&1) =~ ~r/^NativeGossip\.(?!Dev)/)) == []
  end
end
