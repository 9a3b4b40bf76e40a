defmodule NativeGossip.Options.RedactedTest do
  @moduledoc "The secret shows neither in a supervisor nor in an error."
  use ExUnit.Case

  alias NativeGossip.{Doctor, Options, Probe}
  alias NativeGossip.Dev.FreePort

  @moduletag :capture_log

  @secret "hunter2, and then some"

  defp shows_secret?(term), do: inspect(term, limit: :infinity) =~ "hunter2"

  test "the child's supervisors don't show it, and can still restart the child" do
    options = [secret: @secret, multicast_if: "127.0.0.1", port: FreePort.udp(), resolve: false]
    {:ok, outer} = Supervisor.start_link([{NativeGossip, options}], strategy: :one_for_one)
    :ok = Supervisor.terminate_child(outer, {NativeGossip, :lan})
    {:ok, inner} = Supervisor.restart_child(outer, {NativeGossip, :lan})

    assert NativeGossip.status(:lan).heartbeat_form == :sealed
    assert Doctor.run(topology: :lan, seconds: 1).facts.status.heartbeat_form == :sealed
    for supervisor <- [outer, inner], do: refute(shows_secret?(:sys.get_status(supervisor)))

    for wrong <- [[secret: @secret, port: 0], [secrets: @secret]] do
      assert {:error, _} =
               error = Supervisor.start_child(outer, {NativeGossip, [topology: :b] ++ wrong})

      refute shows_secret?(error)
    end

    Supervisor.stop(outer)
  end

  test "no error shows it, wherever it was misplaced" do
    config = [secret: @secret]

    for call <- [
          fn -> apply(Options, :validate!, [:lan, config]) end,
          fn -> Options.validate!([seeds: ["db", secret: @secret]], :lan) end,
          fn -> Options.validate!([cluster: config], :lan) end,
          fn -> Probe.run(:b@h, cookie: @secret) end,
          fn -> Probe.run(config) end,
          fn -> NativeGossip.status(config) end,
          fn -> NativeGossip.await(config, nodes: 1) end,
          fn -> NativeGossip.check!(config) end,
          fn -> NativeGossip.child_spec(connect: config) end,
          fn -> Doctor.run(topology: config) end
        ] do
      refute shows_secret?(assert_raise(ArgumentError, call))
    end
  end
end
