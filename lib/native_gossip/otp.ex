defmodule NativeGossip.Otp do
  @moduledoc false
  # Everything that relies on undocumented parts of Erlang/OTP. It was checked against OTP 25, 27 and 29, and
  # `test/otp_test.exs` fails if a release changes one of them. At run time, a function then returns its fallback, which
  # turns off the feature that needs it.

  @type endpoint :: {:inet.ip_address(), :inet.port_number()}

  @typedoc "`owner` is the process that runs it, and `received` counts its packets. Some carriers have no `peer`."
  @type connection :: %{owner: pid, received: non_neg_integer, peer: endpoint | nil}

  @typedoc "A TCP port with its file descriptor."
  @opaque socket :: {port, integer}

  # In ms. `global` stands still while it sends to a full connection.
  @global_timeout 500

  # How long to wait for net_kernel to note a new connection: a second at most.
  @settle_tries 200
  @settle_pause 5

  ## net_kernel

  @doc "The module that finds the address and the port of a node."
  @spec epmd_module() :: module
  def epmd_module do
    or_else(Application.get_env(:kernel, :epmd_module, :erl_epmd), &:net_kernel.epmd_module/0)
  end

  @doc "The connection to a node, also while a new one waits to replace it. This asks its owner, and not net_kernel."
  @spec connection(node) :: connection | nil
  def connection(node), do: or_else(nil, fn -> read_connection(node, @settle_tries) end)

  defp read_connection(node, tries) do
    {:ok, info} = :net_kernel.node_info(node)
    %{state: state, owner: owner, in: received, address: address} = Map.new(info)

    cond do
      state in [:up, :up_pending] ->
        %{owner: owner, received: received, peer: peer(address)}

      # A node is listed a moment before net_kernel learns that.
      tries > 0 and node in Node.list(:connected) ->
        Process.sleep(@settle_pause)
        read_connection(node, tries - 1)

      true ->
        nil
    end
  end

  defp peer({:net_address, {address, port}, _host, _protocol, _family})
       when is_tuple(address) and is_integer(port),
       do: {address, port}

  defp peer(_other_carrier), do: nil

  @doc "The ports that net_kernel is linked to. The socket on which this node listens is among them."
  @spec net_kernel_ports() :: [port]
  def net_kernel_ports do
    or_else([], fn ->
      {:links, links} = Process.info(Process.whereis(:net_kernel), :links)
      Enum.filter(links, &is_port/1)
    end)
  end

  @doc """
  Whether the caller only wants to know which protocol fits a node. Before OTP 28, that happens inside net_kernel.
  """
  @spec selecting_protocol?() :: boolean
  def selecting_protocol? do
    {:current_stacktrace, stack} = Process.info(self(), :current_stacktrace)
    self() == Process.whereis(:net_kernel) or List.keymember?(stack, :select_mod, 1)
  end

  @doc """
  Whether the process that sends to a node was asked to exit, and hasn't read that yet.

  Erlang ends a TLS connection with an exit signal, which its sender traps. While that is stuck in a send, the signal stays
  in its mailbox, and net_kernel or the peer's new connection waits.
  """
  @spec ignores_exit?(sender :: pid) :: boolean
  def ignores_exit?(sender) do
    case Process.info(sender, :messages) do
      {:messages, messages} -> Enum.any?(messages, &match?({:EXIT, _from, _reason}, &1))
      nil -> false
    end
  end

  @doc "Whether this node is hidden, by its flag or by an option of `:net_kernel.start/2`."
  @spec hidden?() :: boolean
  def hidden? do
    by_flag = if :init.get_argument(:hidden) == :error, do: :normal, else: :hidden
    :persistent_term.get({:net_kernel, :publish_type}, by_flag) == :hidden
  end

  ## Sockets

  @doc "Remembers what `abort/1` needs. A port no longer tells that once it is closing."
  @spec socket(port) :: socket | nil
  def socket(port) do
    or_else(nil, fn ->
      {:ok, descriptor} = :inet.getfd(port)
      {port, descriptor}
    end)
  end

  @doc """
  Makes a socket give up its unsent data. A closing port ignores all calls and signals, so this goes through a copy of its
  descriptor. That is still the port's own as long as the port is listed.
  """
  @spec abort(socket) :: :ok
  def abort({port, descriptor}) do
    or_else(:ok, fn ->
      true = port in Port.list()
      {:ok, copy} = :socket.open(descriptor, %{dup: true})
      _ = :socket.setopt(copy, {:socket, :linger}, %{onoff: true, linger: 0})
      _ = :socket.shutdown(copy, :read_write)
      :ok = :socket.close(copy)
    end)
  end

  ## global

  @doc "Whether `global` counts this node as part of the cluster. If a dial to it fails, `global` cuts other connections."
  @spec global_expects?(node) :: boolean
  def global_expects?(node) do
    or_else(false, fn ->
      node in GenServer.call(:global_name_server, :get_known, @global_timeout)
    end)
  end

  defp or_else(fallback, function) do
    function.()
  catch
    _kind, _reason -> fallback
  end
end
