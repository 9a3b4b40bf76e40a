defmodule NativeGossip.Bench.Recovery do
  @moduledoc """
  What `bin/bench recovery` measures: how long a cluster is split after the events of everyday
  operation.

  Each node has a network namespace, a secret, and Erlang's default settings, so `global` makes
  and cuts connections as it does in production. Only where an event has to outlast the ticks is
  `net_ticktime` shorter. A cluster is whole when all its nodes answer each other, and list no
  other node. The clusters mostly wait, so all of them run side by side.
  """
  @behaviour NativeGossip.Bench.Benchmark

  alias NativeGossip.Bench.{Benchmark, Crowd, Table}
  alias NativeGossip.Dev.{Beam, Encounters, Inside, Lan, Mesh, Network}
  alias NativeGossip.Dev.Network.{Filter, Host, Interface}

  @events [
    reset: "one connection breaks",
    reboot: "a host reboots unnoticed",
    deploy: "a node is deployed",
    outage: "an outage of 30 s ends",
    partition: "a partition ends",
    firewall: "a firewall is repaired",
    pair: "one link is repaired",
    new_address: "a host gets a new address",
    death: "a host dies, with down_after"
  ]

  @tick_s 8
  @short_ticks [:partition, :firewall, :pair]
  @down_after 4_000
  @rest_s 30

  # A cluster counts as whole once nothing has changed for this long.
  @quiet_ms 3_000
  @poll_ms 200
  @longest_ms 300_000

  @impl true
  @spec about() :: Benchmark.about()
  def about do
    text = "how long a cluster is split after everyday events (needs root)"
    %{name: "recovery", text: text, arguments: [rounds: 7], examples: [], root: true}
  end

  @impl true
  @spec run(Benchmark.arguments()) :: Table.t()
  def run(%{rounds: rounds}) do
    of_libcluster = [stock: Lan.stock(), authenticated: Cluster.Strategy.AuthenticatedGossip]
    available? = fn {_side, strategy} -> Benchmark.stock?() and Code.ensure_loaded?(strategy) end
    sides = [ours: NativeGossip.Strategy] ++ Enum.filter(of_libcluster, available?)

    rows =
      side_by_side(@events, fn {event, title} ->
        sides
        |> side_by_side(fn {side, strategy} -> {side, measure(event, strategy, rounds)} end)
        |> Enum.into(%{event: title})
      end)

    %Table{
      name: "recovery",
      title: "Milliseconds until the cluster is whole again, median (all rounds)",
      columns: [
        event: "event",
        ours: "this strategy",
        stock: "stock strategy",
        authenticated: "AuthenticatedGossip"
      ],
      rows: rows
    }
  end

  defp side_by_side(items, function),
    do: items |> Enum.map(&Task.async(fn -> function.(&1) end)) |> Task.await_many(:infinity)

  defp measure(event, strategy, rounds) do
    {:ok, network} = Network.start()

    hosts_file =
      Path.join(System.tmp_dir!(), "hosts-#{System.pid()}-#{System.unique_integer([:positive])}")

    hosts = Enum.map(1..if(event == :firewall, do: 2, else: 4), &Lan.host(network, &1))
    File.write!(hosts_file, Enum.map(hosts, &"#{&1.address} room#{&1.number}\n"))
    hosts = Enum.map(hosts, &Host.with_hosts_file(&1, hosts_file))

    cluster = %{
      event: event,
      network: network,
      strategy: strategy,
      hosts_file: hosts_file,
      hosts: hosts,
      beams: Enum.map(hosts, &boot(&1, event))
    }

    Enum.each(cluster.beams, &join(&1, cluster))

    {runs, cluster} =
      Enum.map_reduce(1..rounds, cluster, fn _round, cluster ->
        wait(@rest_s)
        {repaired_at, cluster} = disturb(event, cluster)
        {took, cluster} = recover(cluster, repaired_at)
        {took, %{cluster | hosts: rotate(cluster.hosts), beams: rotate(cluster.beams)}}
      end)

    Enum.each(cluster.beams, &Beam.stop/1)
    File.rm!(hosts_file)
    %{runs: runs}
  end

  # The dead host returns for the next round.
  defp recover(%{event: :death, hosts: [host | _], beams: [_ | survivors]} = cluster, since) do
    took = max(whole_at(survivors) - since, 0)
    Network.heal(cluster.network, [host])
    {took, elem(restart(cluster), 1)}
  end

  # Usually no connection changes, so this times calls. If TCP pauses for too long, the ticks end
  # a connection after all.
  defp recover(%{event: :outage, beams: beams} = cluster, since) do
    _answers = Beam.call_all(beams, Inside, :answering, [@longest_ms], :infinity)
    answered_at = Encounters.now()
    {max(answered_at, whole_at(beams)) - since, cluster}
  end

  defp recover(cluster, since), do: {max(whole_at(cluster.beams) - since, 0), cluster}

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

  # It is too short for the ticks. The calls leave data on each connection, which TCP then tries
  # to send less and less often.
  defp disturb(:outage, %{hosts: [host | _]} = cluster) do
    Network.split(cluster.network, [host])
    false = Mesh.answering?(cluster.beams)
    wait(28)
    Network.heal(cluster.network, [host])
    {Encounters.now(), cluster}
  end

  defp disturb(:death, cluster) do
    Network.split(cluster.network, [hd(cluster.hosts)])
    {Encounters.now(), cluster}
  end

  # The name follows at once, as the stock strategy needs.
  defp disturb(:new_address, %{hosts: [host | others], hosts_file: file} = cluster) do
    last = host.address |> String.split(".") |> List.last() |> String.to_integer()
    address = Host.address(:inet, 0, rem(last + 10, 250))
    File.write!(file, String.replace(File.read!(file), "#{host.address} ", "#{address} "))
    Interface.renumber(host, address)
    {Encounters.now(), %{cluster | hosts: [%{host | address: address} | others]}}
  end

  defp disturb(event, %{hosts: [host, other | _]} = cluster) do
    if event == :pair, do: Filter.block_tcp(host, other), else: Filter.reject_tcp(host)
    wait(60)
    Filter.clear(host)
    {Encounters.now(), cluster}
  end

  defp restart(%{hosts: [host | _], beams: [old | others]} = cluster) do
    Beam.stop(old)
    new = boot(host, cluster.event)
    Filter.clear(host)
    at = Encounters.now()
    join(new, cluster)
    {at, %{cluster | beams: [new | others]}}
  end

  # A name that isn't an address needs a resolver, which takes its time when it starts.
  defp boot(host, event) do
    arguments = if event in @short_ticks, do: ~w(-kernel net_ticktime #{@tick_s}), else: []
    host = if event == :new_address, do: %{host | address: "room#{host.number}"}, else: host
    beam = host |> Lan.beam(args: arguments) |> Crowd.load()
    :ok = Beam.call(beam, Encounters, :start, [])
    beam
  end

  defp join(beam, %{event: event, strategy: strategy}) do
    config = [secret: "only for this benchmark", heartbeat_interval: 5_000]

    Lan.join(
      beam,
      config ++ if(event == :death, do: [down_after: @down_after], else: []),
      strategy
    )
  end

  # The last moment at which a connection changed, or at which a call was made that got no answer.
  defp whole_at(beams, began \\ Encounters.now(), unanswered_at \\ 0) do
    Process.sleep(@poll_ms)
    asked_at = Encounters.now()
    whole? = Mesh.full?(Mesh.seen(beams)) and Mesh.answering?(beams)
    unanswered_at = if whole?, do: unanswered_at, else: asked_at
    since = Enum.max([unanswered_at | Beam.call_all(beams, Encounters, :changed_at, [])])

    cond do
      asked_at > max(since, began) + @quiet_ms -> since
      asked_at > began + @longest_ms -> raise "the cluster isn't whole after #{@longest_ms} ms"
      true -> whole_at(beams, began, unanswered_at)
    end
  end

  defp rotate([first | rest]), do: rest ++ [first]

  defp wait(seconds), do: Process.sleep(1_000 * seconds + :rand.uniform(5_000))
end
