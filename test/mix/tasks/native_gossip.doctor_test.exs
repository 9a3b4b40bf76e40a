defmodule Mix.Tasks.NativeGossip.DoctorTest do
  use NativeGossip.Test.StrategyCase

  import ExUnit.CaptureIO

  alias Mix.Tasks.NativeGossip.Doctor
  alias NativeGossip.Dev.Await
  alias NativeGossip.Test.Topology

  setup %{port: port} do
    before = Application.get_env(:libcluster, :topologies)
    on_exit(fn -> configure(before) end)
    configure(lan: Topology.spec(port, secret: "short"), other: [strategy: Cluster.Strategy.Epmd])
  end

  defp configure(topologies), do: Application.put_env(:libcluster, :topologies, topologies)

  defp run(flags),
    do:
      capture_io(fn ->
        assert catch_exit(Doctor.run(~w(--seconds 1 #{flags}))) == {:shutdown, 1}
      end)

  test "it examines the configured topology, and flags override its options", %{port: port} do
    assert run("") =~ ~r/lan: 233.252.1.32:#{port}, .*note: \[secret_short\].*- \[alone\] /s
    assert run("--multicast-if none0") =~ ~r/\[interface_missing\].*only has .*lo0? \(127.0.0.1\)/

    # The doctor's socket closes when its task exits, which may be after it has returned.
    Await.until("the port is ours alone", fn -> :gen_udp.open(port) end, &match?({:ok, _}, &1))
    assert run("--json") =~ ~r/\A{.*"code":"socket".*"ok":false}\n\z/
  end

  test "it exits with 2 if it can't hear the seeds", %{port: port} do
    configure(lan: Topology.spec(port, seeds: "127.0.0.2"))
    run = fn -> assert catch_exit(Doctor.run(~w(--seconds 1))) == {:shutdown, 2} end
    assert capture_io(run) =~ "not tested"
  end

  @tag :slow
  test "it takes no unicast packets from a node on this host", %{port: port} = context do
    strategy = start(port)
    doctor = Task.async(fn -> NativeGossip.Doctor.run(config: [cluster: "blue"], seconds: 2) end)

    Await.until(
      "it listens",
      fn -> NativeGossip.counters(:lan).doctor end,
      &(&1 == 1)
    )

    assert judged(context, strategy, List.duplicate("stray", 20)) == %{undecryptable: 20}
    assert [%{code: :cluster}] = Task.await(doctor, 60_000).findings
  end

  test "mistakes are refused with what was expected, and without the secret", %{port: port} do
    configure(one: Topology.spec(port), two: Topology.spec(port))

    for {flags, message} <- [
          {"lan", ~r/unexpected argument: lan/},
          {"--secert hunter2", ~r/--secert is unknown or needs a value. See/},
          {"--child secret:hunter2", ~r/\A--child isn't Elixir code that runs here \(\w+\). Put/},
          {"--port many", ~r/invalid value for --port: many/},
          {"--seconds 3601", ~r/from 1 to 3600, got: 3601/},
          {"", ~r/choose a topology. Running or configured: :one, :two/},
          {"--topology three", ~r/unknown topology :three/},
          {"--topology one --port 0", ~r/from 1 to 65535, got: 0/}
        ],
        do: assert_raise(Mix.Error, message, fn -> Doctor.run(~w(#{flags})) end)

    for arguments <- [["--child", "secret: hunter2"], ~w(--child secret: hunter2)] do
      printed =
        capture_io(:stderr, fn ->
          refute assert_raise(Mix.Error, fn -> Doctor.run(arguments) end).message =~ "hunter2"
        end)

      refute printed =~ "hunter2"
    end

    for options <- [:lan, [second: 6], [to: :host], [config: %{secret: "hunter2"}]] do
      error = assert_raise ArgumentError, ~r/expected/, fn -> NativeGossip.Doctor.run(options) end
      refute error.message =~ "hunter2"
    end
  end
end
