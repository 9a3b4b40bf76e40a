defmodule NativeGossip.ApplicationTest do
  @moduledoc "What an application can decide about ours: whether it runs, and what it logs."
  use ExUnit.Case, async: true

  alias NativeGossip.Dev.{Await, Beam, Epmd, FreePort, Inside, Lan, Mesh}
  alias NativeGossip.Test.Manual

  @page "docs/application.md"

  setup do
    %{epmd: Epmd.start_link(), port: FreePort.udp()}
  end

  defp boot(epmd, name, options \\ []) do
    Beam.start_link([name: "#{name}@127.0.0.1", epmd_port: epmd.port] ++ options)
  end

  defp start_child(beam, port, later \\ []) do
    child = {NativeGossip, cluster: "app", secret: nil, port: port}
    :ok = Beam.call(beam, Inside, :start_application, [[child | later]])
  end

  test "with enabled: false, nothing starts or waits, and the status says why", context do
    beam = boot(context.epmd, "a")

    config =
      Config.Reader.eval!("config.exs", Manual.block(@page, "config/config.exs"), env: :test)

    Beam.call(beam, Application, :put_all_env, [config])

    forever = [nodes: 1, timeout: 3_600_000]
    start_child(beam, context.port, [{NativeGossip.Await, [on_timeout: :fail] ++ forever}])
    assert [{:info, line}] = Beam.logs(beam)
    assert line =~ "enabled: false"

    Lan.join(beam, port: context.port, multicast_if: "127.0.0.1")
    assert Beam.call(beam, NativeGossip, :status, []) == []
    assert Beam.call(beam, Inside, :gauges, []) == nil
    assert {:error, %{connected: []}} = Beam.call(beam, NativeGossip, :await, [:lan, forever])
    assert_raise ArgumentError, ~r/enabled: false/, fn -> Lan.status(beam) end
  end

  test "with enabled: false, the doctor, the map and the dashboard name the setting", context do
    [off, on] = for name <- ~w(a b), do: boot(context.epmd, name)
    Beam.call(off, Application, :put_env, [:native_gossip, :enabled, false])
    report = Lan.doctor(off, config: [port: context.port, multicast_if: "127.0.0.1"])
    assert [finding] = report.findings
    assert finding.seen =~ "enabled: false"
    assert_raise ArgumentError, ~r/enabled: false/, fn -> Lan.doctor(off, topology: :lan) end

    start_child(on, context.port)
    true = Beam.call(on, Node, :connect, [off.name])
    assert "#{Beam.call(on, NativeGossip, :map, [:lan])}" =~ ~r/enabled:\s+false/

    render = fn ->
      {:safe, html} =
        Beam.call(on, NativeGossip.DashboardPage, :render, [%{page: %{node: off.name}}])

      IO.iodata_to_binary(html)
    end

    # The page only gives the node a second.
    assert Await.until("it answers", render, &(not (&1 =~ "doesn&#39;t answer"))) =~
             "enabled: false"

    assert_raise Mix.Error, ~r/enabled: false/, fn ->
      Beam.call(on, Code, :append_path, [Application.app_dir(:mix, "ebin")])
      Beam.call(on, Mix.Tasks.NativeGossip.Map, :run, [["--node", "#{off.name}"]])
    end

    # A node that crashes has answered, so the page shows its exception.
    crashing = "defmodule NativeGossip, do: def(topologies, do: raise(~s(out of order)))"
    :ok = Beam.call(off, Code, :put_compiler_option, [:ignore_module_conflict, true])
    Beam.call(off, Code, :eval_string, [crashing])
    Await.until("it shows the cause", render, &(&1 =~ "(RuntimeError) out of order"))
  end

  test "enabled may be text, and a wrong value is named", %{epmd: epmd} do
    beam = boot(epmd, "a")

    enabled? = fn value ->
      Beam.call(beam, Application, :put_env, [:native_gossip, :enabled, value])
      Beam.call(beam, NativeGossip.Options.Enabled, :enabled?, [])
    end

    assert Enum.map([nil, true, "1", "False\n"], enabled?) == [true, true, true, false]
    assert_raise ArgumentError, ~r/true or false, got: "flase"/, fn -> enabled?.("flase") end
  end

  test "an application that is only loaded is started with its first topology", context do
    [beam, stranger] = [
      boot(context.epmd, "a", applications: []),
      boot(context.epmd, "b", cookie: :another)
    ]

    Enum.each([beam, stranger], &start_child(&1, context.port))
    logged = fn -> Enum.join(Lan.lines(beam, :warning)) end
    Await.until("the cause is named", logged, &(&1 =~ "[cookie]"))
    assert Lan.status(beam).repairs_off == []

    :ok = Beam.call(beam, Application, :stop, [:native_gossip])

    # The status leaves this out if it takes half a second to ask.
    status =
      Await.until("global is off", fn -> Lan.status(beam) end, &(&1.repairs_off == [:global]))

    assert "#{status}" =~ ~r/repairs .* the application :native_gossip isn't running/
  end

  test "the manual's line silences the log, also after a restart of the topology", context do
    [quiet, other] = beams = for name <- ~w(a b), do: boot(context.epmd, name)
    code = Manual.block("docs/monitoring.md", "lib/my_app/application.ex, in start/2")
    Beam.call(quiet, Code, :eval_string, [code])
    Enum.each(beams, &start_child(&1, context.port))
    Mesh.await(beams)

    Beam.call(quiet, Inside, :stop_application, [])
    start_child(quiet, context.port)
    Await.until("the other one logs", fn -> "#{Lan.lines(other)}" end, &(&1 =~ "connected to"))
    Beam.stop(other)
    Mesh.await_none([quiet])
    assert Lan.lines(quiet) == []
  end
end
