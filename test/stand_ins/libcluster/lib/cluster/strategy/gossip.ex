defmodule Cluster.Strategy.Gossip do
  @moduledoc """
  A stand-in for the stock strategy, for tests of mixed clusters. It is as strict as that of
  libcluster 3.6.1: a heartbeat is a map with the one key `node`, and nothing may follow it. It
  has the default group and port, and the option `secret`.
  """
  use GenServer
  use Cluster.Strategy

  @group {233, 252, 1, 32}
  @port 45_892

  @impl Cluster.Strategy
  def start_link([cluster]), do: GenServer.start_link(__MODULE__, cluster)

  @impl GenServer
  def init(cluster) do
    options = [:binary, reuseaddr: true, add_membership: {@group, {0, 0, 0, 0}}]
    {:ok, socket} = :gen_udp.open(@port, options)
    secret = cluster.config[:secret]
    send(self(), :announce)
    {:ok, %{cluster: cluster, socket: socket, key: secret && :crypto.hash(:sha256, secret)}}
  end

  @impl GenServer
  def handle_info(:announce, state) do
    heartbeat = "heartbeat::" <> :erlang.term_to_binary(%{node: node()})
    _ = :gen_udp.send(state.socket, @group, @port, seal(heartbeat, state.key))
    Process.send_after(self(), :announce, Enum.random(1..5_000))
    {:noreply, state}
  end

  def handle_info({:udp, _socket, _host, _port, packet}, %{cluster: cluster} = state) do
    with {:ok, node} when node != node() <- read(packet, state.key) do
      Cluster.Logger.debug(cluster.topology, "received heartbeat from #{node}")

      Cluster.Strategy.connect_nodes(
        cluster.topology,
        cluster.connect,
        cluster.list_nodes,
        [node]
      )
    end

    {:noreply, state}
  end

  defp read(packet, key) do
    "heartbeat::" <> <<131, ?t, 1::32, _pair::binary>> = plaintext = open(packet, key)
    term = String.replace_prefix(plaintext, "heartbeat::", "")
    {%{node: node}, used} = :erlang.binary_to_term(term, [:used])
    if is_atom(node) and used == byte_size(term), do: {:ok, node}, else: :error
  rescue
    _unreadable -> :error
  end

  defp seal(plaintext, nil), do: plaintext

  defp seal(plaintext, key) do
    iv = :crypto.strong_rand_bytes(16)
    iv <> aes(plaintext, key, iv, encrypt: true)
  end

  defp open(packet, nil), do: packet
  defp open(<<iv::binary-16, sealed::binary>>, key), do: aes(sealed, key, iv, encrypt: false)

  defp aes(bytes, key, iv, direction) do
    :crypto.crypto_one_time(:aes_256_cbc, key, iv, bytes, [padding: :pkcs_padding] ++ direction)
  end
end
