defmodule NativeGossip.Cluster.Diagnosis.MixTasksTest do
  @moduledoc """
  Both tasks beside a healthy cluster of the README's children, with default names that no DNS
  knows.
  """
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Isolation, Lan, Mesh}
  alias NativeGossip.Dev.Network.Filter
  alias NativeGossip.Test.Build

  @moduletag :tmp_dir

  @secret "the secret of this test"

  setup %{network: network, tmp_dir: folder} do
    beams = for n <- 1..2, do: network |> Lan.host(n) |> Lan.room()
    Mesh.await(Enum.map(beams, &Lan.child(&1, secret: @secret, heartbeat_interval: 200)))
    %{host: Lan.host(network, 3), build: Build.copy(folder)}
  end

  defp mix(%{host: %{enter: [program | enter]}, build: build}, arguments) do
    environment = [{"GOSSIP_SECRET", @secret} | build]
    System.cmd(program, enter ++ ["mix" | arguments], env: environment, stderr_to_stdout: true)
  end

  test "the doctor finds nothing given the child, and otherwise says that it can't know",
       context do
    doctor = &mix(context, ["native_gossip.doctor", "--seconds", "3" | &1])
    options = ~S|cluster: "app", secret: System.get_env("GOSSIP_SECRET")|

    for child <- [options, "{NativeGossip, #{options}},"] do
      assert {printed, 0} = doctor.(["--child", child])
      assert printed =~ ~r/probed 2 nodes.*Nothing wrong found, 2 nodes heard/s
    end

    # This project has a topology in its config, and this VM has none.
    unknowing = Lan.doctor(Lan.beam(context.host, name: nil))
    assert "#{unknowing}" =~ ~r/1 finding:\n- \[config_unknown\].*--child/
  end

  test "the doctor leaves the cluster untested where only the fallback arrives", context do
    Filter.drop_multicast(context.host)
    child = ~S|cluster: "app", secret: System.get_env("GOSSIP_SECRET")|
    assert {printed, 2} = mix(context, ~w(native_gossip.doctor --seconds 1 --child) ++ [child])
    assert printed =~ ~r/\[alone\].*Check that another node runs.*was not tested/s
  end

  test "the map finds a node by its host's address, and says so if given its name", context do
    map = &mix(context, ["native_gossip.map", "--cookie", Isolation.cookie(), "--node", &1])
    assert {printed, 0} = map.("app@10.77.0.2")
    assert printed =~ ~r/2 answered. Asked by app@room2.*Nothing wrong found/s

    assert {printed, 1} = map.("app@room2")
    assert printed =~ ~r/name_unresolved.*Give its host by address.*bin.my_app rpc/s
  end
end
