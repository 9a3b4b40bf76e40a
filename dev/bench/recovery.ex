defmodule NativeGossip.Bench.Recovery do
  @moduledoc """
  What `bin/bench recovery` measures: how long a cluster is split after the events of everyday operation.

  Each node has a network namespace, a secret, and Erlang's default settings, so `global` makes and cuts connections as it
  does in production. Only `net_ticktime` is shorter. The clusters mostly wait, so all of them run side by side.
  """
  @behaviour NativeGossip.Bench

  alias NativeGossip.Bench
  alias NativeGossip.Bench.{Crowd, Table}
  alias NativeGossip.Dev.{Await, Beam, Encounters, Inside, Mesh}
  alias NativeGossip.Test.{Lan, Network}
  alias NativeGossip.Test.Network.Filter

  @events [
    reset: "one connection breaks",
    reboot: "a host reboots unnoticed",
    deploy: "a node is deployed",
    partition: "a partition ends",
    firewall: "a firewall is repaired",
    pair: "one link is repaired"
  ]

  @tick_s 8
  @rest_s 30

  # A cluster counts as whole once nothing has changed for this long.
  @quiet_ms 3_000

  @impl true
  @spec about() :: Bench.about()
  def about do
    text = "how long a cluster is split after everyday events (needs root)"
    %{name: "recovery", text: text, arguments: [rounds: 7], examples: [], root: true}
  end

  @impl true
  @spec run(Bench.arguments()) :: Table.t()
  def run(%{rounds: rounds}) do
    sides =
      [ours: NativeGossip.Strategy] ++ if(Bench.stock?(), do: [stock: Lan.stock()], else: [])

    rows =
      side_by_side(@events, fn {event, title} ->
        sides
        |> side_by_side(fn {side, strategy} -> {side, measure(event, strategy, rounds)} end)
        |> Enum.into(%{event: title})
      end)

    %Table{
      name: "recovery",
      title: "Milliseconds until the cluster is whole again, median (all rounds)",
      columns: [event: "event", ours: "this strategy", stock: "stock strategy"],
      rows: rows
    }
  end

  defp side_by_side(items, function),
    do: items |> Enum.map(&Task.async(fn -> function.(&1) end)) |> Task.await_many(:infinity)

  defp measure(event, strategy, rounds) do
    {:ok, network} = Network.start()
    hosts = Enum.map(1..if(event == :firewall, do: 2, else: 4), &Lan.host(network, &1))

    cluster = %{
      network: network,
      strategy: strategy,
      hosts: hosts,
      beams: Enum.map(hosts, &boot/1)
    }

    Enum.each(cluster.beams, &join(&1, strategy))

    {runs, cluster} =
      Enum.map_reduce(1..rounds, cluster, fn _round, cluster ->
        wait(@rest_s)
        {repaired_at, %{hosts: hosts, beams: beams}} = disturb(event, cluster)
        took = max(whole_at(beams) - repaired_at, 0)
        {took, %{cluster | hosts: rotate(hosts), beams: rotate(beams)}}
      end)

    Enum.each(cluster.beams, &Beam.stop/1)
    %{runs: runs}
  end

  # Each event hits the first host. It returns the moment from which the cluster could be whole.
  defp disturb(:reset, %{beams: [one, other | _]} = cluster) do
    socket = Beam.call(one, :erlang, :system_info, [:dist_ctrl])[other.name]
    at = Encounters.now()
    true = Beam.call(one, :erlang, :exit, [socket, :kill])
    {at, cluster}
  end

  defp disturb(:deploy, cluster) do
    :ok = Beam.call(hd(cluster.beams), Inside, :stop_cluster, [])
    restart(cluster)
  end

  defp disturb(:reboot, cluster) do
    Filter.hide_closing(hd(cluster.hosts))
    restart(cluster)
  end

  defp disturb(:partition, cluster) do
    half = Enum.take(cluster.hosts, 2)
    Network.split(cluster.network, half)
    wait(3 * @tick_s)
    Network.heal(cluster.network, half)
    {Encounters.now(), cluster}
  end

  defp disturb(event, %{hosts: [host, other | _]} = cluster) do
    if event == :pair, do: Filter.block_tcp(host, other), else: Filter.reject_tcp(host)
    wait(60)
    Filter.clear(host)
    {Encounters.now(), cluster}
  end

  defp restart(%{hosts: [host | _], beams: [old | others]} = cluster) do
    Beam.stop(old)
    new = boot(host)
    Filter.clear(host)
    at = Encounters.now()
    join(new, cluster.strategy)
    {at, %{cluster | beams: [new | others]}}
  end

  defp boot(host) do
    beam = host |> Lan.beam(args: ~w(-kernel net_ticktime #{@tick_s})) |> Crowd.load()
    :ok = Beam.call(beam, Encounters, :start, [])
    beam
  end

  defp join(beam, strategy),
    do: Lan.join(beam, [secret: "only for this benchmark", heartbeat_interval: 5_000], strategy)

  defp whole_at(beams) do
    Process.sleep(@quiet_ms)
    changed_at = fn -> beams |> Beam.call_all(Encounters, :changed_at, []) |> Enum.max() end
    look = fn -> {Mesh.full?(Mesh.seen(beams)), changed_at.()} end
    whole? = fn {full?, at} -> full? and Encounters.now() > at + @quiet_ms end
    elem(Await.until("the cluster is whole", look, whole?), 1)
  end

  defp rotate([first | rest]), do: rest ++ [first]

  defp wait(seconds), do: Process.sleep(1_000 * seconds + :rand.uniform(5_000))
end
