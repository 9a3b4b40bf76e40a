defmodule NativeGossip.Cluster.Resolve.SearchFirstTest do
  @moduledoc """
  Host 2 has moved to another subnet, and host 1's line for it still leads to host 80. Host 1 has
  the greater name, so its pending dial would shut out that of host 2. No strategy dials.
  """
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Lan, Namespace}
  alias NativeGossip.Dev.Network.{Filter, Host}
  alias NativeGossip.Diagnosis.{Causes, Witness}
  alias NativeGossip.Test.{Connecting, Global}

  @moduletag :tmp_dir

  @only_listens [connect: {:erlang, :is_atom, []}, heartbeat_interval: 200, probe: false]

  setup %{network: network, tmp_dir: folder} do
    file = Path.join(folder, "hosts")
    File.write!(file, "10.78.0.80 room2\n")
    here = Lan.host(network, 1, lans: [0, 1])
    there = Lan.host(network, 2)
    old = Lan.host(network, 80, lans: [1])

    # A dial that hangs outlasts this test.
    args = ~w(-kernel net_setuptime 120 inet_dist_listen_min 9100)
    one = here |> Host.with_hosts_file(file) |> start("room9", args)
    other = start(there, "room2", args)

    for beam <- [one, other],
        do: Await.until("it hears", fn -> Lan.status(beam).peers.connected end, &(&1 == 1))

    %{here: here, old: old, one: one, other: other}
  end

  defp start(host, name, args),
    do: host |> Lan.room(host_name: name, args: args) |> Lan.child(@only_listens)

  defp await_hanging_search(context) do
    waiting = fn -> Namespace.read(context.here.enter, ~w(ss -Htn state syn-sent)) end
    Await.until("the search hangs", waiting, &(&1 =~ "10.78.0.80:9100"))
  end

  # On older releases of OTP, the first step runs inside net_kernel, and doesn't search.
  if System.otp_release() >= "29" or {:setup_check, 5} in :net_kernel.module_info(:functions) do
    test "a message to the old address doesn't shut out the peer's dial, and arrives", context do
      %{one: one, other: other} = context
      Enum.each([4369, 9100], &Filter.drop_tcp(context.old, &1))
      put = {:"$gen_cast", {:cast, :persistent_term, :put, [:sent, true], self()}}
      Beam.call(one, :erlang, :send, [{:rex, other.name}, put])
      await_hanging_search(context)

      assert Beam.call(other, Node, :connect, [one.name])
      arrived = fn -> Beam.call(other, :persistent_term, :get, [:sent, false]) end
      Await.until("the message has arrived", arrived, & &1)
    end
  end

  test "a dial that finds no port drops the cause of an older one", context do
    %{one: one, other: other} = context
    Enum.each([4369, 9100], &Filter.drop_tcp(context.old, &1))
    Beam.call(one, Causes, :put, [other.name, :attempt, {nil, :older_reason}])

    dial = """
    spawn(fn ->
      #{inspect(Witness)}.observe(peer)
      Node.connect(peer)
    end)
    """

    Beam.call(one, Code, :eval_string, [dial, [peer: other.name]])
    await_hanging_search(context)
    Filter.clear(context.old)

    cause = fn -> Beam.call(one, Causes, :get, [other.name, :attempt]) end
    Await.until("the cause is dropped", cause, &(&1 == {nil, nil}))
  end

  # The calls below are outside net_kernel, as the first step is on current releases of OTP.
  defp run(beam, code) do
    aliases = """
    alias NativeGossip.Resolve.{Selection, Target}
    target = Target.new("app", "room2", :inet)
    """

    elem(Beam.call(beam, Code, :eval_string, [aliases <> code]), 0)
  end

  test "the second step gets the answer of the first, and only once", %{one: one} do
    answer = {:ok, {10, 77, 0, 2}, 9100, 6}
    assert run(one, "Selection.check(target, fn -> #{inspect(answer)} end)") == :ok

    # Otherwise `Witness` would drop a cause whenever it misses the second step.
    refute run(one, "Selection.found_nothing?(:app@room2)")

    ask = fn ->
      Beam.call(one, NativeGossip.Epmd, :address_please, [~c"app", ~c"room2", :inet])
    end

    assert ask.() == answer
    assert ask.() == {:error, :ehostunreach}
  end

  @count_searches """
  searches = :counters.new(1, [])
  search = fn -> with :ok <- :counters.add(searches, 1, 1), do: {:error, :noport} end
  {Selection.check(target, search), :counters.get(searches, 1)}
  """

  test "a search is repeated after a second, but only if global expects the peer", context do
    %{one: one, other: other} = context
    assert run(one, @count_searches) == {{:error, :noport}, 1}
    assert run(one, "Selection.found_nothing?(:app@room2)")

    Global.connect(other, one)
    Global.await_sync([one, other])
    assert {microseconds, {{:error, :noport}, 2}} = :timer.tc(fn -> run(one, @count_searches) end)
    assert microseconds >= 1_000_000
  end

  test "answers that no second step takes don't fill the table", %{one: one} do
    first_steps = """
    search = fn -> {:ok, {10, 77, 0, 2}} end
    for n <- 1..5_000, do: Selection.check(%{target | name: "app\#{n}"}, search)
    :ets.info(Selection, :size)
    """

    assert run(one, first_steps) in 1..4_000
  end

  test "a carrier of the user's own gets no search in the first step", %{one: one} do
    Connecting.pretend_protocols(one, [~c"sidecar"])
    assert run(one, @count_searches) == {:ok, 0}
  end
end
