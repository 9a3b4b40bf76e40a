defmodule NativeGossip.Bench.Connect do
  @moduledoc """
  What `bin/bench connect` measures: `Node.connect/1` with the child and with plain Erlang, once
  all code is loaded, as in a release. The two take turns.
  """
  @behaviour NativeGossip.Bench.Benchmark

  alias NativeGossip.Bench.{Benchmark, Table}
  alias NativeGossip.Dev.{Await, Beam, Lan, Mesh, Network, Tls}
  alias NativeGossip.Dev.Network.Host

  # In ms. `global` releases its lock after an exchange, and would connect again to do so.
  @calm_ms 200

  @impl true
  @spec about() :: Benchmark.about()
  def about do
    text = "a connection with TCP and TLS, with the child and with plain Erlang (needs root)"
    %{name: "connect", text: text, arguments: [rounds: 21], examples: [], root: true}
  end

  @impl true
  @spec run(Benchmark.arguments()) :: Table.t()
  def run(%{rounds: rounds}) do
    folder = Path.join(System.tmp_dir!(), "connect-#{System.pid()}")
    File.mkdir_p!(folder)
    hosts = hosts(folder)

    rows =
      for {carrier, args} <- [tcp: [], tls: Tls.arguments(folder)] do
        sides = [
          child: with_child(pair(hosts, args ++ Lan.resolve_flag(), "child")),
          erlang: pair(hosts, args, "erlang")
        ]

        Enum.each(sides, fn {_side, beams} -> connect(beams) end)
        times = for _round <- 1..rounds, {side, beams} <- sides, do: {side, connect(beams)}
        for {_side, beams} <- sides, do: Enum.each(beams, &Beam.stop/1)

        runs = &%{runs: Keyword.get_values(times, &1)}
        %{carrier: "#{carrier}", child: runs.(:child), erlang: runs.(:erlang)}
      end

    _files = File.rm_rf!(folder)

    %Table{
      name: "connect",
      title: "Milliseconds for a connection, median (all rounds)",
      columns: [carrier: "carrier", child: "with the child", erlang: "plain Erlang"],
      rows: rows
    }
  end

  defp hosts(folder) do
    file = Path.join(folder, "hosts")
    File.write!(file, Enum.map(1..2, &"#{Host.address(:inet, 0, &1)} room#{&1}\n"))
    {:ok, network} = Network.start()
    for n <- 1..2, do: %{Host.with_hosts_file(Lan.host(network, n), file) | address: "room#{n}"}
  end

  defp pair(hosts, args, name), do: Enum.map(hosts, &Lan.beam(&1, name: name, args: args))

  # The first node still hears its peer once it is drained, but neither strategy dials any more.
  defp with_child([node, _peer] = beams) do
    Enum.each(beams, &Lan.child/1)
    heard = fn -> Enum.map(beams, &Lan.status(&1).peers.connected) end
    _ = Await.until("they hear each other", heard, &(&1 == [1, 1]))
    :ok = Beam.call(node, NativeGossip, :drain, [:lan])
    disconnect(beams)
    beams
  end

  defp connect([node, peer] = beams) do
    {microseconds, true} = Beam.call(node, :timer, :tc, [Node, :connect, [peer.name]])
    disconnect(beams)
    microseconds / 1_000
  end

  defp disconnect([node, peer] = beams) do
    [:ok, :ok] = Beam.call_all(beams, :global, :sync, [])
    Process.sleep(@calm_ms)
    true = Beam.call(node, Node, :disconnect, [peer.name])
    _ = Mesh.await_none(beams)
    :ok
  end
end
