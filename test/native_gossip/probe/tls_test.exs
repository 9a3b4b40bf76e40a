defmodule NativeGossip.Probe.TlsTest do
  @moduledoc """
  With real nodes that use TLS.
  """
  use ExUnit.Case, async: true

  @moduletag :slow

  alias NativeGossip.Dev.{Beam, Epmd, Tls}
  alias NativeGossip.Probe
  alias NativeGossip.Test.Connecting

  @moduletag :tmp_dir

  test "TLS at only one end is reported at both, and a wrong cookie is found with TLS", %{
    tmp_dir: folder
  } do
    epmd = Epmd.start_link().port
    tls = Tls.arguments(folder)

    beam = fn name, options ->
      options = [epmd_port: epmd, name: "#{name}@127.0.0.1"] ++ options
      Beam.start_link([applications: [:native_gossip]] ++ options)
    end

    plain = beam.("plain", [])
    one = beam.("one", args: tls)
    other = beam.("other", args: tls, cookie: :another)
    cause = &Beam.call(&1, Probe, :run, [&2.name]).cause

    assert cause.(plain, one) == :tls_there
    assert cause.(one, plain) == :tls_here
    assert cause.(one, other) == :reachable
    Connecting.fail_until(one, other, :cookie)
  end
end
