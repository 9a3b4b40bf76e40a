defmodule NativeGossip.Topology.Distribution do
  @moduledoc false
  # How this VM connects to other nodes. It never waits for net_kernel.

  @doc "How long Erlang waits for each step of a connection, in ms."
  @spec setup_time() :: integer
  def setup_time do
    case Application.get_env(:kernel, :net_setuptime) do
      seconds when is_number(seconds) and seconds > 0 -> round(min(seconds, 120) * 1_000)
      _unset -> 7_000
    end
  end

  @doc "The module that finds the address and the port of a node."
  @spec epmd_module() :: module
  def epmd_module do
    :net_kernel.epmd_module()
  rescue
    # That function isn't documented.
    _error -> Application.get_env(:kernel, :epmd_module, :erl_epmd)
  end

  @doc "The value of `-proto_dist`. Given twice, OTP 25 and 26 ignore it."
  @spec proto_dist() :: String.t()
  def proto_dist do
    case {:init.get_argument(:proto_dist), System.otp_release()} do
      {{:ok, [[name | _] | again]}, otp} when again == [] or otp >= "27" -> "#{name}"
      _default -> "inet_tcp"
    end
  end

  @doc "Opens a TCP connection as the distribution would."
  @spec connect(:inet.socket_address() | charlist, :inet.port_number(), list, timeout) ::
          {:ok, port} | {:error, term}
  def connect(address, port, options, timeout) do
    ours = Application.get_env(:kernel, :inet_dist_connect_options, [])
    :gen_tcp.connect(address, port, ours ++ options, timeout)
  catch
    # This is how :gen_tcp reports EINVAL, for example from a blackhole route.
    :exit, :badarg -> {:error, :einval}
  end

  @doc "The socket on which this node accepts connections, and its port."
  @spec listener() :: {port, :inet.port_number()} | nil
  def listener do
    links =
      with pid when is_pid(pid) <- Process.whereis(:net_kernel), do: Process.info(pid, :links)

    Enum.find_value(elem(links || {:links, []}, 1), fn socket ->
      with true <- tcp?(socket),
           {:error, :enotconn} <- :inet.peername(socket),
           {:ok, port} <- :inet.port(socket),
           do: {socket, port},
           else: (_another -> nil)
    end)
  end

  @doc "The address of the other end of the connection to a node."
  @spec peer(node) :: {:inet.ip_address(), :inet.port_number()} | nil
  def peer(node) do
    with {:net_address, peer, _host, _protocol, _family} <- connection(node)[:address], do: peer
  end

  @doc "A number that grows whenever the connection to a node receives something; nil if there is none."
  @spec received(node) :: non_neg_integer | nil
  def received(node), do: connection(node)[:in]

  @doc "The address of this host that each connection uses. With TLS, only the other end's address leads to its socket."
  @spec local_addresses() :: %{node => :inet.ip_address() | nil}
  def local_addresses do
    by_peer =
      for socket <- Port.list(),
          tcp?(socket),
          {{:ok, peer}, {:ok, {ours, _port}}} <- [
            {:inet.peername(socket), :inet.sockname(socket)}
          ],
          into: %{},
          do: {peer, ours}

    Map.new(Node.list(:connected), &{&1, by_peer[peer(&1)]})
  end

  defp tcp?(socket), do: is_port(socket) and Port.info(socket, :name) == {:name, ~c"tcp_inet"}

  # `node_info/1` isn't documented. It asks the connection's own process.
  defp connection(node) do
    with {:ok, info} <- :net_kernel.node_info(node),
         :up <- info[:state],
         do: info,
         else: (_ -> [])
  end

  @doc "Whether this node is hidden. The persistent term isn't documented, but also covers `:net_kernel.start/2`."
  @spec hidden?() :: boolean
  def hidden? do
    by_flag = if :init.get_argument(:hidden) == :error, do: :normal, else: :hidden
    :persistent_term.get({:net_kernel, :publish_type}, by_flag) == :hidden
  end
end
