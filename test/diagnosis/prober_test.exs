defmodule NativeGossip.Diagnosis.ProberTest do
  @moduledoc "The test plays the probe and the clock."
  use ExUnit.Case, async: true

  alias NativeGossip.Probe.{Facts, Result}
  alias NativeGossip.Diagnosis.Prober

  @b :"b@10.0.0.6"
  @source {10, 0, 0, 6}

  setup do
    test = self()
    clock = :counters.new(1, [])

    probe = fn node, options ->
      send(test, {:probe, options[:heard_from], self()})
      facts = %Facts{address: @source, epmd_port: 4369, port: 1}
      receive do: (cause -> %Result{node: node, cause: cause, facts: facts})
    end

    {:ok, prober} =
      Prober.start_link(%{topology: :probed, table: :ets.new(:probed, [:public])},
        probe: probe,
        now: fn _ -> :counters.get(clock, 1) end
      )

    %{prober: prober, pass: &:counters.add(clock, 1, &1)}
  end

  defp logged?(prober, cause, outcome \\ :unreachable, meanwhile \\ :down) do
    Prober.report(prober, @b, outcome)
    Prober.probe(prober, @b, @source)
    assert_receive {:probe, @source, probe}
    Prober.report(prober, @b, meanwhile)
    monitor = Process.monitor(probe)

    ExUnit.CaptureLog.capture_log(fn ->
      send(probe, cause)
      assert_receive {:DOWN, ^monitor, _, _, _}
      :sys.get_state(prober)
    end) =~ "[libcluster:probed] [#{cause}]"
  end

  test "a cause is logged when it changes, and kept until the node connects", context do
    for {cause, new?} <- [epmd_refused: true, epmd_refused: false, cookie: true] do
      assert logged?(context.prober, cause) == new?
      assert %{"b@10.0.0.6" => %{cause: ^cause}} = Prober.results(context.prober)
      context.pass.(60_000)
    end

    Prober.report(context.prober, @b, :connected)
    assert Prober.results(context.prober) == %{}
    assert logged?(context.prober, :cookie)
  end

  test "an unknown cause has to be found twice", %{prober: prober} do
    refute logged?(prober, :unknown)
    assert logged?(prober, :unknown)
  end

  test "a node that connects during the probe has no cause", %{prober: prober} do
    refute logged?(prober, :connected)
    refute logged?(prober, :port_refused, :unreachable, :connected)
    assert Prober.results(prober) == %{}
  end

  test "a node that keeps being disconnected has a cause until that stops", context do
    assert logged?(context.prober, :kept_apart, {:down, :disconnect}, :connected)
    assert map_size(Prober.results(context.prober)) == 1
    context.pass.(90_000)
    assert Prober.results(context.prober) == %{}
  end
end
