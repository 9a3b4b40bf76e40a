defmodule NativeGossip.Dev.Everyday do
  @moduledoc """
  What applications do with another node every day, once with the child and once with plain
  Erlang.

  The tests compare the outcomes, and `bin/bench everyday` the times.
  """
  alias NativeGossip.Dev.{Await, Beam, Lan, Mesh, Namespace, OsProcess, Tls}
  alias NativeGossip.Dev.Everyday.Actions
  alias NativeGossip.Dev.Network.Host

  @typedoc """
    * `:slow`: behind a link of 2 Mbit/s
    * `:frozen`: suspended for the first seconds of each action
    * `:gone`: stopped in good order, and its address and name went with it, as a container's do
    * `:killed`: its host is still up
    * `:unknown`: a name that no node ever had
  """
  @type fate :: :up | :slow | :frozen | :gone | :killed | :unknown
  @type action :: :connect | :ping | :call | :monitor | :disconnect | :stop
  @type side :: :child | :erlang

  @freeze_ms 2_500

  @spec actions() :: [action, ...]
  def actions, do: [:connect, :ping, :call, :monitor, :disconnect, :stop]

  @spec fates() :: [fate, ...]
  def fates, do: [:up, :slow, :frozen, :gone, :killed, :unknown]

  @doc "Runs all actions on new hosts of a network. Its files go into `folder`."
  @spec run(GenServer.server(), side, fate, carrier :: :tcp | :tls, folder :: Path.t()) ::
          [{action, outcome :: term, ms :: float}]
  def run(network, side, fate, carrier, folder) do
    folder = Path.join(folder, "#{side}")
    File.mkdir_p!(folder)
    args = ~w(-kernel net_ticktime 3600) ++ arguments(carrier, folder)
    scene = network |> set_up(side, args, folder) |> Map.put(:fate, fate) |> befall(fate)

    results =
      for action <- actions() do
        prepare(action, scene)

        {microseconds, outcome} =
          :timer.tc(fn -> while_frozen(scene, fn -> act(action, scene) end) end)

        {action, outcome, microseconds / 1_000}
      end

    Enum.each([scene.bystander | List.wrap(scene.peer)], &Beam.stop/1)
    results
  end

  # How much of a last message Erlang itself delivers depends on how far it got into the socket.
  # With one scheduler, and without TLS a socket that queues all of it, that is always the whole
  # message.
  defp arguments(:tls, folder), do: ~w(+S 1:1) ++ Tls.arguments(folder)

  defp arguments(:tcp, _folder) do
    queue = "[{high_watermark,2000000},{high_msgq_watermark,2000000}]"
    ~w(+S 1:1 -kernel inet_dist_connect_options #{queue})
  end

  defp set_up(network, side, args, folder) do
    {numbers, flags} = if side == :child, do: {[1, 2], Lan.resolve_flag()}, else: {[11, 12], []}
    hosts_file = Path.join(folder, "hosts")
    File.write!(hosts_file, Enum.map(numbers, &"#{Host.address(:inet, 0, &1)} room#{&1}\n"))

    [here, there] =
      for n <- numbers, do: network |> Lan.host(n) |> Host.with_hosts_file(hosts_file)

    start = fn host, options ->
      Lan.beam(%{host | address: "room#{host.number}"}, [args: args ++ flags] ++ options)
    end

    [node, peer] = [start.(here, name: "node"), start.(there, name: "peer")]

    # It gives the node a peer that it could ask about others.
    bystander = start.(here, name: "bystander", connect_all: false)
    if side == :child, do: meet([node, peer])
    for other <- [peer, bystander], do: true = Beam.call(node, Node, :connect, [other.name])

    %{side: side, node: node, peer: peer, bystander: bystander, target: peer.name}
    |> Map.merge(%{here: here, there: there, hosts_file: hosts_file})
  end

  defp meet(beams) do
    Enum.each(beams, &Lan.child/1)
    _ = Mesh.await(beams)
    heard = fn -> Enum.map(beams, &Lan.status(&1).peers.connected) end
    _ = Await.until("they hear each other", heard, &(&1 == [1, 1]))
    :ok
  end

  ## Fates

  defp befall(scene, fate) when fate in [:up, :slow, :frozen] do
    shape = ~w(tc qdisc add dev eth0 root tbf rate 2mbit burst 16k latency 100ms)
    if fate == :slow, do: Namespace.run(scene.here.enter, shape)

    # The node still hears its peer, but a strategy would undo each disconnect.
    if scene.side == :child, do: Beam.call(scene.node, NativeGossip, :drain, [:lan])

    # So would a `global` that is still at work. The peer would dial, and an accepted socket lacks
    # the long queue.
    await_quiet(scene)
    true = Beam.call(scene.node, Node, :disconnect, [scene.target])
    _ = Mesh.await_none([scene.peer])
    scene
  end

  defp befall(scene, :gone) do
    stop(scene.peer)
    await_end(scene.peer)
    Namespace.ip(scene.there.enter, ["address flush dev eth0"])
    File.write!(scene.hosts_file, "#{scene.here.address} room#{scene.here.number}\n")
    without_peer(scene)
  end

  defp befall(scene, :killed) do
    Process.unlink(scene.peer.peer)
    Beam.kill(scene.peer)
    without_peer(scene)
  end

  defp befall(scene, :unknown) do
    Beam.stop(scene.peer)
    without_peer(%{scene | target: :"stranger@room#{scene.there.number}"})
  end

  defp without_peer(scene) do
    _ = Await.until("it is lost", fn -> Beam.connected(scene.node) end, &(length(&1) == 1))
    %{scene | peer: nil}
  end

  defp while_frozen(%{fate: :frozen, peer: peer}, function) do
    OsProcess.signal(peer.os_pid, "STOP")
    {:ok, _timer} = :timer.apply_after(@freeze_ms, OsProcess, :signal, [peer.os_pid, "CONT"])
    function.()
  end

  defp while_frozen(_scene, function), do: function.()

  ## Actions

  defp prepare(action, %{peer: %Beam{}} = scene) when action in [:disconnect, :stop] do
    true = Beam.call(scene.node, Node, :connect, [scene.target])
    await_quiet(scene)
    :ok = Beam.call(scene.peer, Actions, :start_sink, [scene.node.name])
  end

  defp prepare(_action, _scene), do: :ok

  # `global` talks after each connect, and a closed socket drops its data when anything arrives.
  defp await_quiet(%{node: node, peer: peer}) do
    :ok = Beam.call(node, :global, :sync, [[peer.name]])
    :ok = Beam.call(peer, :global, :sync, [])
    locks = fn -> Beam.call_all([node, peer], :ets, :tab2list, [:global_locks]) end
    _ = Await.until("global is done", locks, &(&1 == [[], []]))
    :pong = Beam.call(node, Node, :ping, [peer.name])
  end

  defp act(:disconnect, scene) do
    :ok = Beam.call(scene.node, Actions, :send_last_message, [scene.target])
    {Beam.call(scene.node, Node, :disconnect, [scene.target]), delivered(scene)}
  end

  defp act(:stop, scene) do
    :ok = Beam.call(scene.node, Actions, :send_last_message, [scene.target])
    stop(scene.node)
    await_end(scene.node)
    {:stopped, delivered(scene)}
  end

  defp act(action, scene), do: Beam.call(scene.node, Actions, action, [scene.target])

  defp delivered(%{peer: nil}), do: 0
  defp delivered(%{peer: peer}), do: Beam.call(peer, Actions, :delivered, [])

  defp stop(beam) do
    Process.unlink(beam.peer)
    :ok = Beam.call(beam, :init, :stop, [])
  end

  defp await_end(beam) do
    false = Await.until("it has stopped", fn -> OsProcess.alive?(beam.os_pid) end, &not/1)
    :ok
  end
end
