defmodule NativeGossip.Cluster.Application.SingletonTest do
  @moduledoc "The example of `docs/application.md`, as it stands there, on three hosts."
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Inside, Lan, Mesh}
  alias NativeGossip.Test.{Global, Manual}

  @page "docs/application.md"

  @worker """
  defmodule MyApp.Worker do
    use GenServer

    def init([]) do
      Process.flag(:trap_exit, true)
      with {:ok, _} <- Application.get_env(:my_app, :init, {:ok, nil}), do: {:ok, Process.register(self(), :worker)}
    end

    def terminate(reason, _) do
      Process.sleep(300)
      Application.put_env(:my_app, :saved_after, reason)
    end
  end
  """

  setup %{network: network} do
    env = [{"GOSSIP_SECRET", "the secret of this test"}]
    beams = for n <- 1..3, do: Lan.room(Lan.host(network, n), env: env)

    code = @worker <> Manual.block(@page, "lib/my_app/singleton.ex")
    Beam.call_all(beams, Code, :compile_string, [code])
    children = Manual.block(@page, "lib/my_app/application.ex")
    {children, _binding} = Beam.call(hd(beams), Code, :eval_string, [children])

    Beam.call_all(beams, Inside, :start_application, [children])
    Mesh.await(beams)
    %{beams: beams, owner: await_single(beams), code: code, children: children}
  end

  defp await_single(beams) do
    look = fn ->
      running = Enum.filter(beams, &Beam.call(&1, Process, :whereis, [:worker]))
      {running, beams |> Enum.map(&Global.owner(&1, MyApp.Worker)) |> Enum.uniq()}
    end

    single? = &match?({[%{name: name}], [name]}, &1)
    {[owner], _names} = Await.until("one runs, and has the name", look, single?)
    owner
  end

  defp saved_after(beam), do: Beam.call(beam, Application, :get_env, [:my_app, :saved_after])

  test "another node takes over when the owner dies", %{beams: beams, owner: owner} do
    Process.unlink(owner.peer)
    Beam.kill(owner)
    assert await_single(beams -- [owner]) != owner
  end

  test "without a name, it runs in development and in a release, but not in eval", context do
    beam = Lan.beam(Lan.host(context.network, 4), name: nil)
    Beam.call(beam, Code, :compile_string, [context.code])

    for {command, runs?} <- [{nil, true}, {"start", true}, {"eval", false}] do
      Beam.call(beam, System, :put_env, [%{"RELEASE_COMMAND" => command}])
      :ok = Beam.call(beam, Inside, :start_application, [context.children])
      assert is_pid(Beam.call(beam, Process, :whereis, [:worker])) == runs?
      :ok = Beam.call(beam, Inside, :stop_application, [])
    end
  end

  test "an owner that has lost its name stops", %{beams: beams, owner: owner} do
    [other | _] = beams -- [owner]
    {:ok, usurper} = Beam.call(other, GenServer, :start, [MyApp.Worker, []])
    :yes = Beam.call(other, :global, :re_register_name, [MyApp.Worker, usurper])
    assert await_single(beams) == other
    Await.until("it has saved", fn -> saved_after(owner) end, &(&1 == :shutdown))

    # It is on standby again.
    Enum.each(beams -- [owner], &Beam.stop/1)
    assert await_single([owner]) == owner
  end

  test "the worker can save its state when its application stops", %{beams: beams, owner: owner} do
    :ok = Beam.call(owner, Inside, :stop_application, [])
    assert saved_after(owner) == :shutdown
    assert await_single(beams) != owner
  end

  test "a worker that can't start is retried, and stops no application", context do
    %{beams: beams, owner: owner} = context
    strategies = Beam.call_all(beams, NativeGossip, :topologies, [])

    for {beam, failure} <- Enum.zip(beams, [:ignore, {:stop, :db_down}, :bad_return]),
        do: Beam.call(beam, Application, :put_env, [:my_app, :init, failure])

    Beam.call(owner, Process, :exit, [Beam.call(owner, Process, :whereis, [:worker]), :kill])

    # A supervisor would give up at the fourth.
    for beam <- beams do
      failures = fn -> Enum.count(Beam.logs(beam), &(elem(&1, 1) =~ "didn't start")) end
      Await.until("it has failed often", failures, &(&1 > 4))
    end

    Beam.call_all(beams, Application, :delete_env, [:my_app, :init])
    await_single(beams)
    assert Beam.call_all(beams, NativeGossip, :topologies, []) == strategies
  end
end
