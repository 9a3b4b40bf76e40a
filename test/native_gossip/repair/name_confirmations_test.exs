defmodule NativeGossip.Repair.NameConfirmationsTest.Case do
  @moduledoc """
  What `Await` promises about `global`'s names. A repair takes seconds, so several modules run
  concurrently.
  """
  use ExUnit.CaseTemplate

  alias NativeGossip.Dev.{Await, Beam, Epmd, FreePort, Lan, OsProcess}
  alias NativeGossip.Otp
  alias NativeGossip.Repair.NameExchange
  alias NativeGossip.Test.Global

  using do
    quote do
      import NativeGossip.Repair.NameConfirmationsTest.Case

      alias NativeGossip.Dev.{Await, Beam, OsProcess}
      alias NativeGossip.Test.{Global, LateGreeting}

      @moduletag :slow
    end
  end

  setup do
    epmd = Epmd.start_link()
    [new, owner, third] = for name <- ~w(new owner third), do: Global.start(epmd, name)
    Global.connect(owner, third)
    Global.await_sync([owner, third])
    :yes = Global.register(owner, :singleton)

    # A check has half a second to find frozen peers. On a busy machine, loading these modules
    # could use that up.
    modules = [NameExchange, Otp, Otp.Global]
    :ok = Beam.call(new, :code, :ensure_modules_loaded, [modules])

    %{new: new, owner: owner, third: third, beams: [new, owner, third], epmd: epmd}
  end

  # Each topology has its own port, so only the tests connect nodes.
  def guard(beam), do: Lan.join(beam, port: FreePort.udp(), multicast_if: "127.0.0.1")

  def join(%{new: new, third: third, beams: beams}) do
    Global.connect(new, third)
    Global.await_sync(beams)
  end

  # The peers report the loss to each other, and a late report would cut the next connection.
  def leave(%{new: new, owner: owner, third: third}) do
    Beam.call(new, :global, :disconnect, [])

    for {peer, other} <- [{owner, third}, {third, owner}] do
      known = fn -> Map.keys(Beam.call(peer, Otp.Global, :view, [peer.name]).exchanges) end
      Await.until("it has noticed", known, &(new.name not in &1))
      :ok = Beam.call(peer, Otp.Global, :ping, [peer.name, other.name])
    end
  end

  def names_missing?(beam, timeout) do
    {:ok, seen} = Beam.call(beam, NativeGossip, :await, [:lan, [nodes: 2, timeout: timeout]])
    seen.names_missing
  end

  def start_child(beam, timeout) do
    options = [nodes: 2, timeout: timeout, on_timeout: :fail]
    Beam.call(beam, NativeGossip.Await, :start_link, [options])
  end

  def freeze(beam) do
    OsProcess.freeze(beam.os_pid)
    on_exit(fn -> OsProcess.kill(beam.os_pid) end)
  end

  # On a busy machine, the join itself may take long enough to make them old.
  def make_connections_young(beam) do
    child = [NativeGossip.Application, NativeGossip.Repair.NameConfirmations]
    :ok = Beam.call(beam, Supervisor, :terminate_child, child)
    {:ok, _pid} = Beam.call(beam, Supervisor, :restart_child, child)
  end

  # A connection counts as old after 5 s.
  def let_connections_age do
    began = System.monotonic_time(:millisecond)
    age = fn -> System.monotonic_time(:millisecond) - began end
    Await.until("the connections are old", age, &(&1 > 5_500))
  end

  def count_calls(beam, {module, _name, _arity} = function) do
    {:module, _} = Beam.call(beam, Code, :ensure_loaded, [module])
    1 = Beam.call(beam, :erlang, :trace_pattern, [function, true, [:call_count]])
    fn -> elem(Beam.call(beam, :erlang, :trace_info, [function, :call_count]), 1) end
  end
end

for slow <- [:server, :link] do
  defmodule Module.concat(
              NativeGossip.Repair.NameConfirmationsTest,
              Macro.camelize("slow_#{slow}")
            ) do
    use NativeGossip.Repair.NameConfirmationsTest.Case, async: true

    @slow slow

    for guarded <- [[:new], [:new, :owner, :third]] do
      test "Await passes with a late greeter's names, with a guard on #{inspect(guarded)}",
           context do
        %{new: new, owner: owner, third: third} = context
        Enum.each(unquote(guarded), &guard(context[&1]))
        LateGreeting.join(new, owner, third, @slow)
        assert Global.owner(new, :singleton) == owner.name
        assert names_missing?(new, 200)

        child =
          Task.async(fn -> {start_child(new, 100_000), Global.register(new, :singleton)} end)

        LateGreeting.answer(owner, @slow)
        assert Task.await(child, :infinity) == {:ignore, :no}
        assert Global.owner(new, :singleton) == owner.name
      end
    end

    test "without a repair, the result says whether the names are missing", context do
      %{new: new, owner: owner, third: third, beams: beams} = context
      LateGreeting.join(new, owner, third, @slow)
      LateGreeting.answer(owner, @slow)
      Global.await_sync(beams)

      missing? = names_missing?(new, 3_000)
      assert missing? == (Global.owner(new, :singleton) == nil)
      assert missing? or not LateGreeting.loses_names?()
    end
  end
end

defmodule NativeGossip.Repair.NameConfirmationsTest.Frozen do
  use NativeGossip.Repair.NameConfirmationsTest.Case, async: true

  test "a peer that has answered once may freeze, until it reconnects", context do
    %{new: new, owner: owner, beams: beams} = context
    join(context)
    assert start_child(new, 60_000) == :ignore

    freeze(owner)
    refute names_missing?(new, 3_600_000)
    OsProcess.signal(owner.os_pid, "CONT")

    # `global` takes all of the node's connections down with the first.
    leave(context)
    Enum.each(beams -- [new], &Global.connect(new, &1))
    Global.await_sync(beams)
    Global.drop_names(new, owner)
    assert names_missing?(new, 200)
  end

  test "nothing is remembered of a peer that dies during a question", %{new: new} = context do
    join(context)
    freeze(context.owner)
    assert {:error, {:cluster_incomplete, _names_missing}} = start_child(new, 0)
    Beam.crash(context.owner)

    state = fn -> Beam.call(new, :sys, :get_state, [NativeGossip.Repair.NameConfirmations]) end
    %{settled: settled} = Await.until("it has its answer", state, &(&1.waiting == %{}))
    refute is_map_key(settled, context.owner.name)
  end

  test "the first health checks don't wait for a frozen peer either", %{new: new} = context do
    assert {:error, _alone} = Beam.call(new, NativeGossip, :await, [:lan, [nodes: 2, timeout: 0]])
    join(context)
    make_connections_young(new)

    assert {:error, _too_few} =
             Beam.call(new, NativeGossip, :await, [:lan, [nodes: 3, timeout: 0]])

    let_connections_age()
    freeze(context.owner)

    checks = for _check <- 1..3, do: Task.async(fn -> names_missing?(new, 3_600_000) end)
    assert Task.await_many(checks, :infinity) == [false, false, false]

    # That is no confirmation, so the child still waits.
    assert {:error, {:cluster_incomplete, %{names_missing: true}}} = start_child(new, 300)
  end
end

defmodule NativeGossip.Repair.NameConfirmationsTest.Old do
  use NativeGossip.Repair.NameConfirmationsTest.Case, async: true

  test "a peer that was only slow has been asked meanwhile",
       %{new: new, owner: owner} = context do
    join(context)
    Global.drop_names(new, owner)
    let_connections_age()

    :ok = Beam.call(owner, :sys, :suspend, [:global_name_server])
    questions = count_calls(owner, {:global, :info, 0})
    refute names_missing?(new, 3_600_000)
    :ok = Beam.call(owner, :sys, :resume, [:global_name_server])

    Await.until("it is asked", questions, &(&1 > 0))
    Await.until("the loss is noticed", fn -> names_missing?(new, 0) end, & &1)

    :ok = Beam.call(owner, :sys, :suspend, [:global_name_server])
    assert names_missing?(new, 0)
  end

  test "checks share one question, which a silent peer has to answer however old it gets",
       context do
    %{new: new, owner: owner} = context
    join(context)
    questions = count_calls(owner, {:global, :info, 0})
    :ok = Beam.call(owner, :sys, :suspend, [:global_name_server])

    make_connections_young(new)
    assert {:error, _names_missing} = start_child(new, 1_000)
    let_connections_age()
    for _check <- 1..2, do: assert(names_missing?(new, 0))

    :ok = Beam.call(owner, :sys, :resume, [:global_name_server])
    refute names_missing?(new, 60_000)
    assert questions.() == 1
  end
end

defmodule NativeGossip.Repair.NameConfirmationsTest.Pings do
  use NativeGossip.Repair.NameConfirmationsTest.Case, async: true

  # Whether some checks in a row send no ping.
  defp quiet_checks(beam, nodes) do
    pings = count_calls(beam, {NativeGossip.Otp.Global, :ping, 2})

    fn ->
      before = pings.()

      for _check <- 1..3,
          do: Beam.call(beam, NativeGossip, :await, [:lan, [nodes: nodes, timeout: 0]])

      pings.() == before
    end
  end

  test "pings end with a peer's reply, and never begin without `global`", %{new: new} = context do
    apart = Global.start(context.epmd, "apart", ~w(-connect_all false))
    beside = Global.start(context.epmd, "beside")
    Global.connect(apart, beside)
    join(context)
    let_connections_age()

    for beam <- [apart, beside], do: assert(quiet_checks(beam, 1).())
    Await.until("they have ended, although a node is missing", quiet_checks(new, 3), & &1)
  end
end

defmodule NativeGossip.Repair.NameConfirmationsTest.Healthy do
  use NativeGossip.Repair.NameConfirmationsTest.Case, async: true

  test "a peer is asked once for each connection", %{new: new, owner: owner} = context do
    join(context)
    questions = count_calls(owner, {:global, :info, 0})
    assert start_child(new, 60_000) == :ignore
    for _check <- 1..3, do: refute(names_missing?(new, 0))
    assert questions.() == 1
  end

  test "names that come and go don't hold it up", %{new: new, owner: owner} = context do
    join(context)
    Beam.call(owner, Kernel, :spawn, [Global, :flicker, [:job]])
    for beam <- context.beams, do: Beam.call(beam, Kernel, :spawn, [Global, :churn, []])
    assert start_child(new, 60_000) == :ignore
  end

  test "it works while the application is stopped, and only the node that lacks names waits",
       %{new: new, owner: owner} = context do
    :ok = Beam.call(new, Application, :stop, [:native_gossip])
    join(context)
    refute names_missing?(new, 60_000)

    Global.drop_names(new, owner)
    assert names_missing?(new, 200)
    refute names_missing?(owner, 60_000)
  end
end
