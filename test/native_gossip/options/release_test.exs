defmodule NativeGossip.Options.ReleaseTest do
  @moduledoc "A VM without a name, by the command that started it."
  use ExUnit.Case, async: true

  alias NativeGossip.Dev.{Await, Beam, FreePort, Inside, Lan}
  alias NativeGossip.Topology.{Directory, Reporter}

  @moduletag skip: NativeGossip.Test.Requirement.unix()

  defp boot(command) do
    Beam.start_link(env: [{"RELEASE_NAME", "app"}, {"RELEASE_COMMAND", command}])
  end

  defp loopback, do: [port: FreePort.udp(), multicast_if: "127.0.0.1"]

  defp not_alive(beam), do: Enum.find(Lan.status(beam).findings, &(&1.code == :not_alive))

  # The entry is looked up each time, because its pids don't survive a change of the node's name.
  defp report(beam, event) do
    entry = Beam.call(beam, Directory, :find!, [:lan])
    Beam.call(beam, Reporter, :report, [entry, event])
  end

  # The level at which a finding is logged after this step.
  defp logged_level(beam, code, step) do
    earlier = Beam.logs(beam)
    :ok = step.()

    find = fn -> Enum.find(Beam.logs(beam) -- earlier, &(elem(&1, 1) =~ "[#{code}]")) end
    {level, _line} = Await.until("[#{code}] is logged", find, &(&1 != nil))
    level
  end

  test "a server with a secret warns, unless that is turned off" do
    beam = boot("start")

    for {command, options, level} <- [
          {"start", [], :warning},
          {"daemon_iex", [], :warning},
          {"start", [warn_unnamed: "false"], :info},
          {"start", [secret: nil], :info},
          {"eval", [], :info},
          {"", [], :info}
        ] do
      Beam.call(beam, System, :put_env, ["RELEASE_COMMAND", command])
      Lan.child(beam, options ++ loopback())
      assert {command, options, not_alive(beam).level} == {command, options, level}
      Beam.call(beam, Inside, :stop_application, [])
    end
  end

  test "a topology warns, except in mix test" do
    beam = Beam.start_link()
    Lan.join(beam, loopback())

    # A server may list :ex_unit among its applications.
    {:ok, _started} = Beam.call(beam, Application, :ensure_all_started, [:ex_unit])
    assert not_alive(beam).level == :warning

    Beam.call(beam, Code, :ensure_loaded!, [Mix.Tasks.Test])
    assert not_alive(beam).level == :info

    # A release that includes Mix has that module loaded too.
    Beam.call(beam, System, :put_env, ["RELEASE_NAME", "app"])
    assert not_alive(beam).level == :warning
  end

  test "a server that has preloaded its modules warns, unlike mix test --slowest" do
    beam = Beam.start_link()
    Lan.join(beam, loopback())

    # Mix's compiler loads ExUnit, and `--preload-modules` loads every task.
    :ok = Beam.call(beam, Application, :load, [:ex_unit])
    :ok = Beam.call(beam, :code, :ensure_modules_loaded, [[Mix.Tasks.New, Mix.Tasks.Test]])
    assert not_alive(beam).level == :warning

    # `mix test` does this before it loads the test helper.
    :ok = Beam.call(beam, ExUnit, :configure, [[autorun: false]])
    assert not_alive(beam).level == :info
  end

  test "refused packets and a lost name are warnings, except in mix test without a name" do
    beam = Beam.start_link()
    Beam.call(beam, Code, :ensure_loaded!, [Mix.Tasks.Test])
    :ok = Beam.call(beam, Inside, :become, [:"suite@127.0.0.1"])
    Lan.join(beam, loopback())

    # Only a loop that has seen the name can miss it.
    Lan.await_heartbeats(beam, 1)

    # The loop thins out real refusals, so the test reports events in its place.
    refused = {:packets_refused, %{cause: :name, source: {{127, 0, 0, 1}, 45_892}}}
    refuse = fn -> report(beam, refused) end
    lose_name = fn -> report(beam, {:node_stopped, %{node: :nonode@nohost}}) end

    assert logged_level(beam, :name, refuse) == :warning
    assert logged_level(beam, :not_alive, fn -> Beam.call(beam, Node, :stop, []) end) == :info
    assert logged_level(beam, :name, refuse) == :info

    # Now the VM is a server.
    assert Beam.call(beam, :code, :delete, [Mix.Tasks.Test])
    assert logged_level(beam, :name, refuse) == :warning
    assert logged_level(beam, :not_alive, lose_name) == :warning
  end

  test "eval is pointed to rpc, with and without a topology" do
    beam = boot("eval")

    for function <- [:status, :peers, :map] do
      assert_raise ArgumentError, ~r/rpc/, fn ->
        Beam.call(beam, NativeGossip, function, [:lan])
      end
    end

    assert_raise ArgumentError, ~r/rpc/, fn -> Lan.doctor(beam, topology: :lan) end

    Lan.child(beam, secret: nil, port: FreePort.udp())
    assert Lan.warnings(beam) == []
    Beam.call(beam, Inside, :stop_application, [])

    Lan.join(beam, loopback())
    assert %{level: :info, fix: fix} = not_alive(beam)
    assert fix =~ "rpc"
    refute fix =~ "RELEASE_DISTRIBUTION"
  end
end
