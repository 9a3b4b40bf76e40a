defmodule NativeGossip.Topology.Distribution do
  @moduledoc false
  # How this VM connects to other nodes. It never waits for net_kernel.

  alias NativeGossip.Options.Address
  alias NativeGossip.Otp

  @doc "How long Erlang waits for each step of a connection, in ms."
  @spec setup_time() :: integer
  def setup_time do
    case Application.get_env(:kernel, :net_setuptime) do
      seconds when is_number(seconds) and seconds > 0 -> round(min(seconds, 120) * 1_000)
      _unset -> 7_000
    end
  end

  @doc "The value of `-proto_dist`. If the flag is given twice, OTP 25 and 26 ignore it, and later releases take the first."
  @spec proto_dist() :: String.t()
  def proto_dist do
    first_counts? = System.otp_release() >= "27"

    case :init.get_argument(:proto_dist) do
      {:ok, [[name | _]]} -> to_string(name)
      {:ok, [[name | _] | _again]} when first_counts? -> to_string(name)
      _none -> "inet_tcp"
    end
  end

  @doc "The socket options with which the distribution dials."
  @spec connect_options() :: list
  def connect_options, do: Application.get_env(:kernel, :inet_dist_connect_options, [])

  @doc "Like `:gen_tcp.connect/4`, but never exits."
  @spec connect(Otp.endpoint(), options :: list, timeout) :: {:ok, port} | {:error, term}
  def connect({address, port}, options, timeout) do
    :gen_tcp.connect(address, port, options, timeout)
  catch
    # This is how :gen_tcp reports EINVAL, for example from a blackhole route.
    :exit, :badarg -> {:error, :einval}
  end

  @doc "The socket on which this node accepts connections, and its port."
  @spec listener() :: {port, :inet.port_number()} | nil
  def listener do
    # It is the one TCP socket of net_kernel that has no peer.
    Enum.find_value(Otp.net_kernel_ports(), fn socket ->
      with true <- tcp?(socket),
           {:error, :enotconn} <- :inet.peername(socket),
           {:ok, port} <- :inet.port(socket) do
        {socket, port}
      else
        _another -> nil
      end
    end)
  end

  @doc "Whether a dial to this endpoint would reach this node itself."
  @spec own_listener?(Otp.endpoint()) :: boolean
  def own_listener?({address, port}) do
    Address.local?(address) and match?({_, ^port}, listener())
  end

  @doc "The address of the other end of the connection to a node."
  @spec remote_address(node) :: :inet.ip_address() | nil
  def remote_address(node) do
    case Otp.connection(node) do
      %{peer: {address, _port}} -> address
      _none -> nil
    end
  end

  @doc "The *sender* of each connection: its socket, or with TLS a process. A new connection has a new sender."
  @spec senders() :: %{node => port | pid}
  def senders, do: Map.new(:erlang.system_info(:dist_ctrl))

  @doc "The TCP sockets of the connections to these nodes. With TLS, this searches all sockets of the VM by remote address."
  @spec sockets([node]) :: %{node => port}
  def sockets(nodes) do
    {plain, wrapped} =
      senders() |> Map.take(nodes) |> Enum.split_with(fn {_node, sender} -> tcp?(sender) end)

    Map.new(plain ++ sockets_by_peer(Keyword.keys(wrapped)))
  end

  defp sockets_by_peer([]), do: []

  defp sockets_by_peer(nodes) do
    by_peer =
      for socket <- Port.list(),
          tcp?(socket),
          {:ok, peer} <- [:inet.peername(socket)],
          into: %{} do
        {peer, socket}
      end

    for node <- nodes,
        %{peer: peer} <- [Otp.connection(node)],
        is_map_key(by_peer, peer) do
      {node, by_peer[peer]}
    end
  end

  defp tcp?(socket), do: is_port(socket) and Port.info(socket, :name) == {:name, ~c"tcp_inet"}
end
