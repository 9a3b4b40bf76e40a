# Records what this version returns, for test/native_gossip/output/legacy_results_test.exs. In a
# checkout of any version, run:
#
#     elixir --name a@127.0.0.1 --cookie ours -S mix run --no-start PATH/record_results.exs FILE
#
# The node has one peer that connects, and one with another cookie. All three stay on the
# loopback.

[file] = System.argv()

config = [
  secret: "the secret of this recording",
  multicast_if: "127.0.0.1",
  port: 45_893,
  heartbeat_interval: 300,
  seeds: ["127.0.0.9"]
]

join = """
Logger.configure(level: :critical)
{:ok, _} = Application.ensure_all_started(:native_gossip)
topologies = [lan: [strategy: NativeGossip.Strategy, config: #{inspect(config)}]]
{:ok, pid} = Cluster.Supervisor.start_link([topologies])
Process.unlink(pid)
"""

Code.eval_string(join)

for {name, cookie} <- [b: ~c"ours", c: ~c"another"] do
  args = [~c"-setcookie", cookie, ~c"-pa" | :code.get_path()]
  options = %{name: name, host: ~c"127.0.0.1", connection: :standard_io, args: args}
  {:ok, peer, _node} = :peer.start_link(options)
  {:ok, _} = :peer.call(peer, :application, :ensure_all_started, [:logger])
  :peer.call(peer, Code, :eval_string, [join])
end

# Long enough for a probe of the node that can't connect.
Process.sleep(6_000)
{:ok, socket} = :gen_udp.open(0, multicast_if: {127, 0, 0, 1})
:ok = :gen_udp.send(socket, {233, 252, 1, 32}, config[:port], "no heartbeat")

results = %{
  report: NativeGossip.Doctor.run(topology: :lan, seconds: 1),
  status: NativeGossip.status(:lan),
  peers: NativeGossip.peers(:lan),
  map: NativeGossip.map(:lan)
}

File.write!(file, :erlang.term_to_binary(results, [:compressed]))
