defmodule NativeGossip.Native.LoadErrorTest do
  use ExUnit.Case, async: true

  alias NativeGossip.Dev.{Beam, FreePort, Inside}
  alias NativeGossip.Test.Topology

  @tag :tmp_dir
  @tag :slow
  test "a library that is missing or damaged is named at the start", %{tmp_dir: folder} do
    application = Path.join(folder, "native_gossip")
    File.mkdir_p!("#{application}/priv/native")
    File.cp_r!(Application.app_dir(:native_gossip, "ebin"), "#{application}/ebin")

    File.write!("#{application}/priv/native/built_for", "mips")

    for contents <- [nil, "no library"] do
      if contents, do: File.write!("#{application}/priv/native/native_gossip_nif.so", contents)
      beam = Beam.start_link(applications: [:libcluster])
      true = Beam.call(beam, :code, :replace_path, [:native_gossip, ~c"#{application}/ebin"])

      message = ~r/can't be loaded .*native_gossip_nif.* for mips, and this is .*mix deps.clean/

      assert_raise RuntimeError, message, fn ->
        Beam.call(beam, Inside, :start_cluster, [[lan: Topology.spec(FreePort.udp())]])
      end
    end
  end
end
