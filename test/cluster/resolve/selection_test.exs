defmodule NativeGossip.Cluster.Resolve.SelectionTest do
  @moduledoc """
  Host 1 has the greater name, so its pending dial would shut out that of host 2. Only host 2 can
  resolve the other's name.
  """
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Lan, Patience}
  alias NativeGossip.Dev.Network.Host
  alias NativeGossip.Test.{Connecting, NameServer}

  @moduletag :tmp_dir

  @only_listens [connect: {:erlang, :is_atom, []}, heartbeat_interval: 200]

  setup %{network: network, tmp_dir: folder} do
    file = Path.join(folder, "hosts")
    File.write!(file, "10.77.0.1 room9.test\n")
    here = Host.with_hosts_file(Lan.host(network, 1), file)
    {server, here} = NameServer.start(here, folder, %{})
    one = here |> Lan.room(host_name: "room9.test") |> Lan.child(@only_listens)

    other =
      network |> Lan.host(2) |> Lan.room(host_name: "room2.test") |> Lan.child(@only_listens)

    Beam.call(other, NativeGossip.Otp, :add_host, [~c"room9.test", {10, 77, 0, 1}])
    Await.until("it is announced", fn -> Lan.status(one).counters.announced end, &(&1 > 0))
    %{here: here, server: server, one: one, other: other}
  end

  # Lets host 2 dial while host 1's dial waits for the name.
  defp peer_gets_in?(%{server: server, one: one, other: other}) do
    NameServer.delay(server, 500)
    Beam.call(one, :erlang, :spawn, [Node, :connect, [other.name]])
    Await.until("it asks", fn -> NameServer.count(server, "room2.test") end, &(&1 > 0))
    Beam.call(other, Node, :connect, [one.name])
  end

  test "a dial that waits for an unknown name doesn't shut out the peer's", context do
    assert peer_gets_in?(context)
  end

  test "net_kernel doesn't wait for a resolver that never answers", %{one: one} do
    dials = """
    _starts_the_resolver = :inet.getaddr(~c"room9", :inet)
    :sys.suspend(:inet_gethost_native)
    :sys.suspend(:net_kernel)
    for n <- 1..16, do: send({:any, :"app@gone\#{n}.test"}, :hello)
    :sys.resume(:net_kernel)

    # Sixteen whole waits would take 48 s.
    :sys.get_state(:net_kernel, 30_000)
    :answered
    """

    assert {:answered, _binding} = Beam.call(one, Code, :eval_string, [dials])
  end

  @checker """
  fn checks, waiting ->
    me = self()
    Task.await(Task.async(fn -> Enum.each(1..waiting//1, &send(me, &1)) end))

    {name, host} = NativeGossip.Util.NodeName.split(peer)
    target = NativeGossip.Resolve.Target.new(name, host, :inet)
    check = fn -> NativeGossip.Resolve.Selection.check(target, fn -> {:error, :searched} end) end
    for _check <- 1..checks, uniq: true, do: check.()
  end
  """

  # Makes this many checks on host 1 while no file can be read, and while this many messages wait.
  defp check_without_files(context, checks, waiting) do
    beam = Lan.beam(context.here, name: nil, args: ~w(+SDio 1))

    {checker, _binding} =
      Beam.call(beam, Code, :eval_string, [@checker, [peer: context.other.name]])

    run = &Beam.call(beam, :erlang, :apply, [checker, [&1, &2]], Patience.ms(30_000))

    # With such a carrier, the step is that of older releases, also outside net_kernel.
    Connecting.pretend_protocols(beam, [~c"sidecar"])

    # This loads the code, which can't be done later.
    assert run.(1, 1) == [{:error, :nxdomain}]

    # The reader of a FIFO keeps its scheduler until the writer closes it.
    fifo = Path.join(context.tmp_dir, "fifo")
    {_, 0} = System.cmd("mkfifo", [fifo])
    Beam.call(beam, :erlang, :spawn, [:prim_file, :read_file, [fifo]])
    File.open!(fifo, [:write, :raw], fn _writer -> run.(checks, waiting) end)
  end

  test "a dial goes on if the hosts file can't be read", context do
    assert check_without_files(context, 1, 0) == [:ok]
  end

  test "the wait for the hosts file shrinks with net_kernel's queue", context do
    # Whole waits would take 60 s.
    assert check_without_files(context, 200, 1_000) == [:ok]
  end

  test "net_kernel survives a module that a hot upgrade has replaced under it", context do
    other_version = """
    Code.put_compiler_option(:ignore_module_conflict, true)

    defmodule NativeGossip.Resolve.Selection do
      def check(:another_type, _search), do: :ok
      def take(_target), do: nil
    end
    """

    Beam.call(context.one, Code, :eval_string, [other_version])
    NameServer.put(context.server, %{{"room2.test", :a} => [{10, 77, 0, 2}]})
    assert Beam.call(context.one, Node, :connect, [context.other.name])
  end
end
