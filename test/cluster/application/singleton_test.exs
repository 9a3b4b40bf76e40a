defmodule NativeGossip.Cluster.Application.SingletonTest do
  @moduledoc "The example of `docs/application.md`, as it stands there, on three hosts."
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Inside, Lan, Mesh, Network}
  alias NativeGossip.Test.{Global, Manual}

  @page "docs/application.md"

  @env [{"GOSSIP_SECRET", "the secret of this test"}]

  @worker """
  defmodule MyApp.Worker do
    use GenServer

    def init([]) do
      Process.flag(:trap_exit, true)
      Process.sleep(Application.get_env(:my_app, :init_ms, 0))
      with {:ok, _} <- Application.get_env(:my_app, :init, {:ok, nil}),
           do: {:ok, Process.register(self(), :worker)}
    end

    def terminate(reason, _) do
      Process.sleep(300)
      Application.put_env(:my_app, :saved_after, reason)
    end
  end
  """

  setup_all do
    %{modules: Manual.compile(@worker <> Manual.block(@page, "lib/my_app/singleton.ex"))}
  end

  defp start(beams) do
    code = Manual.block(@page, "lib/my_app/application.ex")
    {children, _binding} = Beam.call(hd(beams), Code, :eval_string, [code])
    Beam.call_all(beams, Inside, :start_application, [children])
  end

  defp nodes(context) do
    beams = for n <- 1..3, do: Lan.room(Lan.host(context.network, n), env: @env)
    Enum.each(beams, &Manual.load(&1, context.modules))
    beams
  end

  defp cluster(context) do
    beams = nodes(context)
    start(beams)
    Mesh.await(beams)
    {beams, await_single(beams)}
  end

  defp await_single(beams) do
    look = fn ->
      running = Enum.filter(beams, &worker/1)
      {running, beams |> Enum.map(&Global.owner(&1, MyApp.Worker)) |> Enum.uniq()}
    end

    single? = &match?({[%{name: name}], [name]}, &1)
    {[owner], _names} = Await.until("one runs, and has the name", look, single?)
    owner
  end

  defp worker(beam), do: Beam.call(beam, Process, :whereis, [:worker])

  defp saved_after(beam), do: Beam.call(beam, Application, :get_env, [:my_app, :saved_after])

  test "without a name, it runs in development and in a release, but not in eval", context do
    beam = Lan.beam(Lan.host(context.network, 1), name: nil, env: @env)
    Manual.load(beam, context.modules)

    for {command, runs?} <- [{nil, true}, {"start", true}, {"eval", false}] do
      Beam.call(beam, System, :put_env, [%{"RELEASE_COMMAND" => command}])
      start([beam])
      assert is_pid(Beam.call(beam, Process, :whereis, [MyApp.Singleton])) == runs?
      Await.until("it runs", fn -> is_pid(worker(beam)) end, &(&1 == runs?))
      :ok = Beam.call(beam, Inside, :stop_application, [])
    end
  end

  test "an owner that has lost its name stops, and takes over again when the others die",
       context do
    {beams, owner} = cluster(context)
    [other | _] = beams -- [owner]
    {:ok, usurper} = Beam.call(other, GenServer, :start, [MyApp.Worker, []])
    :yes = Beam.call(other, :global, :re_register_name, [MyApp.Worker, usurper])
    assert await_single(beams) == other
    Await.until("it has saved", fn -> saved_after(owner) end, &(&1 == :shutdown))

    Beam.crash(other)
    await_single(beams -- [other])
    Enum.each(beams -- [owner, other], &Beam.stop/1)
    assert await_single([owner]) == owner
  end

  test "a worker that keeps failing slowly leaves the name to a standby", context do
    [failing | standbys] = beams = nodes(context)
    Enum.each(beams, &Lan.child/1)
    Global.await_sync(beams)
    settings = [init: {:stop, :db_down}, init_ms: 1_500]
    Beam.call(failing, Application, :put_all_env, [[my_app: settings]])

    Beam.call(failing, Inside, :start_application, [[MyApp.Singleton]])
    Await.until("it has the first try", fn -> Global.owner(failing, MyApp.Worker) end, & &1)
    Beam.call_all(standbys, Inside, :start_application, [[MyApp.Singleton]])
    assert await_single(beams) in standbys
  end

  test "a start that fails leaves the name with a worker that has got it meanwhile", context do
    [failing, healthy | _] = beams = nodes(context)
    Enum.each(beams, &Lan.child/1)
    Global.await_sync(beams)
    settings = [init: {:stop, :db_down}, init_ms: 3_000]
    Beam.call(failing, Application, :put_all_env, [[my_app: settings]])
    Beam.call(failing, Inside, :start_application, [[MyApp.Singleton]])
    Await.until("it tries", fn -> Global.owner(failing, MyApp.Worker) end, & &1)

    {:ok, worker} = Beam.call(healthy, GenServer, :start, [MyApp.Worker, []])
    :yes = Beam.call(healthy, :global, :re_register_name, [MyApp.Worker, worker])
    log = fn -> inspect(Beam.logs(failing)) end
    Await.until("the start has failed", log, &(&1 =~ "didn't start"))
    assert Global.owner(healthy, MyApp.Worker) == healthy.name
  end

  test "when a netsplit heals, the worker that loses can save its state", context do
    [host | _] = hosts = Enum.map(1..2, &Lan.host(context.network, &1))
    beams = Enum.map(hosts, &Lan.room(&1, env: @env))
    Enum.each(beams, &Manual.load(&1, context.modules))
    start(beams)
    await_single(beams)

    Network.split(context.network, [host])
    Lan.disconnect(beams)
    for beam <- beams, do: await_single([beam])
    Network.heal(context.network, [host])

    [loser] = beams -- [await_single(beams)]
    assert saved_after(loser) == :shutdown
  end

  test "a worker that can't start stops no application, and one that stops can save its state",
       context do
    {beams, owner} = cluster(context)
    strategies = Beam.call_all(beams, NativeGossip, :topologies, [])

    for {beam, failure} <- Enum.zip(beams, [:ignore, {:stop, :db_down}, :bad_return]),
        do: Beam.call(beam, Application, :put_env, [:my_app, :init, failure])

    Beam.call(owner, Process, :exit, [worker(owner), :kill])

    for beam <- beams do
      failures = fn -> Enum.count(Beam.logs(beam), &(elem(&1, 1) =~ "didn't start")) end

      # A supervisor would give up at the fourth.
      Await.until("it has failed often", failures, &(&1 > 4))
    end

    Beam.call_all(beams, Application, :delete_env, [:my_app, :init])
    owner = await_single(beams)
    assert Beam.call_all(beams, NativeGossip, :topologies, []) == strategies

    :ok = Beam.call(owner, Inside, :stop_application, [])
    assert saved_after(owner) == :shutdown
    assert await_single(beams) != owner
  end
end
