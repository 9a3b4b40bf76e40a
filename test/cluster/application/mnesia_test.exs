defmodule NativeGossip.Cluster.Application.MnesiaTest do
  @moduledoc """
  Two hosts without DNS, on which epmd's port is closed. They have one table on disk and one in
  RAM.
  """
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Lan, Mesh}
  alias NativeGossip.Dev.Network.Filter
  alias NativeGossip.Test.Manual

  @moduletag :tmp_dir

  @page "docs/application.md"

  setup_all do
    project = "defmodule MyApp.MixProject do\n#{Manual.block(@page, "mix.exs")}end\n"
    application = Manual.block(@page, "lib/my_app/application.ex, with Mnesia")
    :persistent_term.put(__MODULE__, Manual.compile(project <> application))
  end

  setup %{network: network, tmp_dir: folder} do
    hosts = for n <- 1..2, do: {Lan.host(network, n), Path.join(folder, "#{n}")}
    for {host, _folder} <- hosts, do: Filter.drop_tcp(host, 4369)
    [one, _other] = beams = start_all(hosts)

    nodes = Enum.map(beams, & &1.name)
    Mesh.await(beams)

    {:ok, _} =
      Beam.call(one, Code, :eval_string, [Manual.block(@page, "once, in bin/my_app remote")])

    for {table, copies} <- [disc: :disc_copies, ram: :ram_copies],
        do: {:atomic, :ok} = Beam.call(one, :mnesia, :create_table, [table, [{copies, nodes}]])

    %{hosts: hosts, beams: beams}
  end

  # A node with the manual's application loaded, but not started.
  defp boot({host, folder}) do
    env = [{"GOSSIP_SECRET", "the secret of this test"}]
    beam = Lan.room(host, args: ["-mnesia", "dir", inspect(folder)], env: env)
    Manual.load(beam, :persistent_term.get(__MODULE__))

    {extra, keys} =
      Keyword.pop(Beam.call(beam, MyApp.MixProject, :application, []), :extra_applications)

    spec = {:application, :my_app, [applications: extra] ++ keys}
    :ok = Beam.call(beam, :application, :load, [spec])
    beam
  end

  defp start(beams) do
    for result <- Beam.call_all(beams, Application, :ensure_all_started, [:my_app]),
        do: assert({:ok, _started} = result)

    beams
  end

  defp start_all(hosts), do: hosts |> Enum.map(&boot/1) |> start()

  defp stop(beam) do
    :ok = Beam.call(beam, Application, :stop, [:my_app])
    :stopped = Beam.call(beam, :mnesia, :stop, [])
    Beam.stop(beam)
  end

  defp write(beam, key) do
    write = "fn -> for table <- [:disc, :ram], do: :mnesia.write({table, #{key}, 0}) end"
    code = ":mnesia.sync_transaction(#{write})"
    {{:atomic, _}, []} = Beam.call(beam, Code, :eval_string, [code])
  end

  defp keys(beams, table) do
    beams |> Beam.call_all(:mnesia, :dirty_all_keys, [table]) |> Enum.map(&Enum.sort/1)
  end

  test "the recipe loses no row in a deploy, after a crash, or when all nodes restart", context do
    %{hosts: [first_host, second_host] = hosts, beams: [one, other]} = context

    stop(one)
    write(other, 1)
    [one] = start_all([first_host])

    Process.unlink(other.peer)
    Beam.kill(other)
    write(one, 2)
    [other] = start_all([second_host])

    assert keys([one, other], :disc) == [[1, 2], [1, 2]]
    assert keys([one, other], :ram) == [[1, 2], [1, 2]]
    assert Enum.flat_map([one, other], &(Lan.warnings(&1) ++ Lan.lines(&1, :warning))) == []

    stop(other)
    write(one, 3)
    stop(one)
    assert keys(start_all(hosts), :disc) == [[1, 2, 3], [1, 2, 3]]
  end

  test "a third node, or one with another folder, looks healthy and has no tables", context do
    %{hosts: [_, {host, folder}], beams: [one, other]} = context
    stop(other)
    strangers = start_all([{host, folder <> "b"}, {Lan.host(context.network, 3), folder <> "c"}])
    Mesh.await([one | strangers])

    assert Beam.call_all(strangers, :mnesia, :system_info, [:tables]) == [[:schema], [:schema]]
    assert Enum.flat_map(strangers, &Lan.warnings/1) == []
  end

  test "the node that stopped first can't start alone", context do
    %{hosts: [first_host, _], beams: [one, other]} = context
    stop(one)
    write(other, 1)
    stop(other)

    assert {:error, {:my_app, reason}} =
             Beam.call(boot(first_host), Application, :ensure_all_started, [:my_app])

    assert inspect(reason) =~ ":timeout"
  end

  test "a Mnesia that started too early is a warning, until its node restarts", context do
    %{hosts: [_, host], beams: [one, other]} = context
    stop(other)
    early = boot(host)
    :ok = Beam.call(early, :mnesia, :start, [])
    Mesh.await([one, Lan.child(early, cluster: "my_app")])
    assert Lan.warnings(one) == []

    for beam <- [one, early] do
      logged = fn -> Enum.join(Lan.lines(beam, :warning)) end
      Await.until("it is logged", logged, &(&1 =~ "[mnesia_apart]"), within: 90_000)
      assert Lan.warnings(beam) == [:mnesia_apart]
    end

    Beam.stop(early)
    Mesh.await([one | start_all([host])])
    assert Lan.warnings(one) == []
  end
end
