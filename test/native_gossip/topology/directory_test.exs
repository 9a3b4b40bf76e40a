defmodule NativeGossip.Topology.DirectoryTest do
  use ExUnit.Case, async: true

  alias NativeGossip.Dev.{Beam, FreePort, Inside, Lan}

  setup do
    config = [port: FreePort.udp(), multicast_if: "127.0.0.1", warn_unnamed: false]
    %{beam: Beam.start_link(), config: config, secret: [secret: "the secret of this test"]}
  end

  defp start(beam, child), do: :ok = Beam.call(beam, Inside, :start_application, [[child]])

  defp warnings(beam) do
    for status <- Beam.call(beam, NativeGossip, :status, []),
        do: for(%{level: :warning, code: code} <- status.findings, code != :not_alive, do: code)
  end

  test "a name that runs twice with different options is a warning, until one stops", context do
    %{beam: beam, config: config, secret: secret} = context

    # With the same secret, they still differ in what they accept.
    start(beam, {NativeGossip, config ++ secret})
    Lan.join(beam, config ++ secret)
    assert ["[topology_twice] topology :lan runs twice" <> _] = Lan.await_lines(beam, :warning)
    assert warnings(beam) == [[:topology_twice], [:topology_twice]]

    :ok = Beam.call(beam, Inside, :stop_cluster, [])
    assert warnings(beam) == [[]]
  end

  test "the secret is one of those options", %{beam: beam, config: config, secret: secret} do
    for secret <- [secret, [secret: "the secret of another test"]],
        do: start(beam, {NativeGossip, config ++ secret})

    assert warnings(beam) == [[:topology_twice], [:topology_twice]]
  end

  test "an umbrella may start the same topology twice", %{beam: beam} = context do
    for _application <- 1..2, do: start(beam, {NativeGossip, context.config ++ context.secret})
    assert {Lan.lines(beam, :warning), warnings(beam)} == {[], [[], []]}
  end
end
