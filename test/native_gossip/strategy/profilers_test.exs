defmodule NativeGossip.Strategy.ProfilersTest do
  @moduledoc """
  eprof blocks multi-scheduling. A loop that then waits inside the NIF freezes its VM, so each
  test has a VM of its own.
  """
  use ExUnit.Case, async: true

  alias NativeGossip.Dev.{Await, Beam, FreePort, Inside, OsProcess, Patience}
  alias NativeGossip.Test.Topology
  alias NativeGossip.Topology.Loop

  setup do
    beam = Beam.start_link(args: ~w(+S 2:2))

    # A frozen VM notices neither the end of its standard input nor a SIGTERM.
    on_exit(fn -> OsProcess.kill(beam.os_pid) end)

    :ok = Beam.call(beam, Inside, :become, [:"profiled@127.0.0.1"])
    :ok = Beam.call(beam, Inside, :start_cluster, [[lan: Topology.spec(FreePort.udp())]])
    loop = Beam.call(beam, Topology, :part, [Beam.call(beam, Inside, :strategy, [:lan]), Loop])
    %{beam: beam, loop: loop}
  end

  test "a profile ends, and the loop only polls while eprof runs", %{beam: beam} = context do
    await_inside_nif(context)
    assert call(beam, :eprof, :profile, [[], :lists, :seq, [1, 3]]) == {:ok, [1, 2, 3]}

    # The block has ended, but the next profile may begin at any moment.
    Await.until("it waits outside the NIF", fn -> status(context) end, &(&1 == :waiting))

    :stopped = call(beam, :eprof, :stop, [])
    await_inside_nif(context)
  end

  @tag :slow
  test "a topology answers while another tool blocks multi-scheduling", %{beam: beam} = context do
    await_inside_nif(context)

    # The block ends with the process that asked for it.
    code = """
    :blocked = :erlang.system_flag(:multi_scheduling, :block)
    NativeGossip.status(:lan).topology
    """

    assert {:lan, _binding} = call(beam, Code, :eval_string, [code])
  end

  defp call(beam, module, function, arguments),
    do: Beam.call(beam, module, function, arguments, Patience.ms(30_000))

  # A loop that polls is also inside the NIF now and then, so one sample isn't enough.
  defp await_inside_nif(context) do
    samples = fn -> for _ <- Stream.take(Stream.interval(10), 10), do: status(context) end
    Await.until("it waits inside the NIF", samples, &(Enum.uniq(&1) == [:running]))
  end

  defp status(%{beam: beam, loop: loop}) do
    {:status, status} = call(beam, Process, :info, [loop, :status])
    status
  end
end
