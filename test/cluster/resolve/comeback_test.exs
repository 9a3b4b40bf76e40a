defmodule NativeGossip.Cluster.Resolve.ComebackTest do
  @moduledoc """
  Host 1 sends to a node whose line in the hosts file leads to host 80. That node comes back on
  host 2. No strategy dials, so only the dial of that message can connect the two.
  """
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Lan, Mesh, Namespace}
  alias NativeGossip.Dev.Network.{Filter, Host}
  alias NativeGossip.Test.Load

  @moduletag :tmp_dir

  @options [connect: {:erlang, :is_atom, []}, probe: false, resolve: :any_network]

  setup %{network: network, tmp_dir: folder} = context do
    file = Path.join(folder, "hosts")
    File.write!(file, "10.77.0.80 room2\n")
    [here, there, old] = for n <- [1, 2, 80], do: Lan.host(network, n)

    # A dial that hangs outlasts this test.
    args = ~w(-kernel net_setuptime 120) ++ Map.get(context, :args, [])
    one = here |> Host.with_hosts_file(file) |> start("room9", args)
    %{here: here, there: there, old: old, one: one}
  end

  defp start(host, name, args \\ []),
    do: host |> Lan.room(host_name: name, args: args) |> Lan.child(@options)

  defp assert_follows(%{here: here, one: one} = context, port \\ 4369) do
    Filter.drop_tcp(context.old, port)
    Beam.call(one, :erlang, :send, [{:sync, :app@room2}, :hello])
    waiting = fn -> Namespace.read(here.enter, ~w(ss -Htn state syn-sent)) end
    Await.until("the dial hangs", waiting, &(&1 =~ "10.77.0.80:#{port}"))

    Mesh.await([one, start(context.there, "room2")])
  end

  test "a dial to a node that isn't heard follows it to its new address", context do
    assert_follows(context)
  end

  @tag args: ~w(-erl_epmd_port 6789)
  test "it also does with a fixed port in place of epmd", context do
    assert_follows(context, 6789)
  end

  test "a dial to a node that has left follows it to its new address", %{one: one} = context do
    predecessor = start(context.old, "room2")
    Await.until("it is heard", fn -> Lan.status(one).peers.connected end, &(&1 == 1))
    :ok = Beam.call(predecessor, NativeGossip, :drain, [:lan])
    Await.until("it leaves", fn -> Lan.status(one).peers.leaving end, &(&1 == 1))
    Load.await_stop(predecessor)

    assert_follows(context)
  end

  test "a dial goes on if its old way fails after the node has come back",
       %{one: one} = context do
    start(context.there, "room2")
    Await.until("it is heard", fn -> Lan.status(one).peers.connected end, &(&1 == 1))

    race = """
    alias NativeGossip.Resolve.{Comeback, Target}
    once_heard = fn _entry, place -> {:ok, {hd(place.addresses), place.port}} end
    Comeback.race(Target.new("app", "room2", :inet), fn -> {:error, :noport} end, once_heard)
    """

    assert {{:ok, {{10, 77, 0, 2}, _port}}, _binding} = Beam.call(one, Code, :eval_string, [race])
  end

  test "a dial that fails while the node is away doesn't wait for it", %{here: here, one: one} do
    # That is well before `net_setuptime`.
    connect = fn -> Beam.call(one, Node, :connect, [:app@room2], 60_000) end
    refute connect.()

    Namespace.ip(here.enter, ["route add blackhole 10.77.0.80"])
    refute connect.()
  end

  test "the probe of a node that isn't heard names its obstacle", %{old: old, one: one} do
    cause = fn ->
      Beam.call(one, NativeGossip.Probe, :run, [:app@room2, [step_timeout: 2_000]])
    end

    assert %{cause: :name_unregistered} = cause.()

    Filter.drop_tcp(old, 4369)
    assert %{cause: :epmd_filtered} = cause.()
  end
end
