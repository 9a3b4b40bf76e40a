defmodule NativeGossip.Otp do
  @moduledoc false
  # Everything that relies on undocumented parts of Erlang/OTP. It was checked against OTP 25, 27 and 29, and
  # `test/otp_test.exs` fails if a release changes one of them. At run time, a function then returns its fallback, which
  # turns off the feature that needs it.

  @type endpoint :: {:inet.ip_address(), :inet.port_number()}

  @typedoc "`owner` is the process that runs it, and `received` counts its packets. Some carriers have no `peer`."
  @type connection :: %{owner: pid, received: non_neg_integer, peer: endpoint | nil}

  @typedoc "A connection's TCP port, its file descriptor, and its local and remote endpoint."
  @type socket :: %{port: port, descriptor: integer, ends: {endpoint, endpoint}}

  @typedoc """
  What one node's `global` is doing.

    * `done`: the nodes with which it has exchanged names
    * `working`: those with which it is doing that, however slowly
    * `connections`: its ID for the connection to each node
    * `lockers`: the nodes that hold its lock for an exchange
  """
  @type global_view :: %{
          done: [node],
          working: [node],
          connections: %{node => integer},
          lockers: [node]
        }

  @type setup_failure ::
          :cookie
          | :not_allowed
          | :timeout
          | :no_reason
          | :unknown
          | {:missing_flags | :tls_alert | :tls_closed, detail :: term}
          | {:tls_error, tuple}

  # `global` forgets a lost connection when a timer of this length runs out. So the time left on it gives the loss's age.
  @loss_kept_ms 3_600_000

  # In ms. `global` blocks while it sends to a full connection, so a call to it needs a short timeout.
  @global_timeout 500

  # The version of `global`'s protocol that `global_view/1` and `restart_exchange/3` were written for.
  @global_protocol 8

  # `global` loses all names of a node at once, so a few are enough to show that.
  @some_names 16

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

      # `Node.list/1` has a node a moment before net_kernel marks its connection as up, so wait for that.
      tries > 0 and node in Node.list(:connected) ->
        Process.sleep(@settle_pause)
        read_connection(node, tries - 1)

      true ->
        nil
    end
  end

  defp peer({:net_address, {address, port}, _host, _protocol, _family})
       when is_tuple(address) and is_integer(port) do
    {address, port}
  end

  defp peer(_other_carrier), do: nil

  @doc "The process that is setting up the connection to a node, or that runs it."
  @spec owner(node) :: pid | nil
  def owner(node) do
    or_else(nil, fn ->
      {:ok, owner} = :net_kernel.node_info(node, :owner)
      owner
    end)
  end

  @doc "The nodes that `:net_kernel.allow/1` has let in. An empty list allows all. Documented since OTP 28."
  @spec allowed() :: [node]
  def allowed do
    or_else([], fn ->
      {:ok, nodes} = :net_kernel.allowed()
      nodes
    end)
  end

  @doc "The ports that net_kernel is linked to. The socket on which this node listens is among them."
  @spec net_kernel_ports() :: [port]
  def net_kernel_ports do
    or_else([], fn -> Enum.filter(links(Process.whereis(:net_kernel)), &is_port/1) end)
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

  ## The handshake

  @doc "The flags that this node offers in a handshake, and those that it demands."
  @spec handshake_flags() :: %{offered: non_neg_integer, mandatory: non_neg_integer}
  def handshake_flags do
    or_else(%{offered: 0, mandatory: 0}, fn ->
      {:erts_dflags, offered, mandatory, _, _, _} = :erts_internal.get_dflags()
      %{offered: offered, mandatory: mandatory}
    end)
  end

  @doc "Reads the exit reason of a process that failed to set up a connection. They come from dist_util and inet_tls_dist."
  @spec setup_failure(reason :: term) :: setup_failure
  # The digest of the cookie is what this node sends last. If the other side then closes, it rejects the digest.
  def setup_failure({:recv_challenge_ack_failed, {:error, :closed}}), do: :cookie
  def setup_failure({:recv_challenge_ack_failed, :bad_cookie}), do: :cookie
  def setup_failure({:recv_challenge_reply_failed, :bad_cookie}), do: :cookie
  def setup_failure({:recv_status_failed, :not_allowed}), do: :not_allowed
  def setup_failure({:check_dflags_failed, missing}), do: {:missing_flags, missing}

  def setup_failure({:ssl_connect_failed, _, _, {:error, {:tls_alert, {_, text}}}}) do
    {:tls_alert, text}
  end

  def setup_failure({:ssl_connect_failed, _, _, {:error, reason}}) when is_tuple(reason) do
    {:tls_error, reason}
  end

  # With a shared key, this is all that a client learns if the server has another one.
  def setup_failure({:ssl_connect_failed, _, _, {:error, :closed}}), do: {:tls_closed, :closed}

  def setup_failure({_step, {:error, {:tls_alert, {_, text}}}}), do: {:tls_alert, text}

  # With TLS 1.3, a client only learns after the handshake that its certificate was rejected.
  def setup_failure({{:badmatch, {:error, reason}}, [{:inet_tls_dist, _, _, _} | _]}) do
    {:tls_closed, reason}
  end

  def setup_failure(:setup_timer_timeout), do: :timeout
  def setup_failure(reason) when reason in [:normal, :shutdown, :remarked], do: :no_reason
  def setup_failure(_other), do: :unknown

  @doc "Recognises the format of a line that dist_util or `global` logs about another node."
  @spec logged_failure(format :: String.t()) :: :cookie | :missing_flags | :partition | nil
  def logged_failure(format) do
    cond do
      format =~ "Invalid challenge reply" -> :cookie
      format =~ "since it cannot handle" -> :missing_flags
      format =~ "overlapping partitions" -> :partition
      true -> nil
    end
  end

  ## Sockets and names

  @doc """
  Makes a host name resolve to this address, in this VM only. This also replaces the VM's lookup order: its own table of
  hosts comes first, then the resolver of the OS.
  """
  @spec add_host(host :: charlist, :inet.ip_address()) :: :ok
  def add_host(host, address) do
    or_else(:ok, fn ->
      :ok = :inet_db.add_host(address, [host])
      :ok = :inet_db.set_lookup([:file, :native])
    end)
  end

  @doc "The TCP port of a connection, given its sender. Returns nil for an unknown carrier."
  @spec port(sender :: port | pid) :: port | nil
  def port(sender) when is_port(sender), do: if(tcp?(sender), do: sender)

  # With TLS, a supervisor has two children for the connection: the sender, and the process that owns the port.
  def port(sender) do
    or_else(nil, fn ->
      {:parent, supervisor} = Process.info(sender, :parent)
      {:supervisor, :tls_dyn_connection_sup, _} = :proc_lib.translate_initial_call(supervisor)

      children =
        for pid <- links(supervisor), Process.info(pid, :parent) == {:parent, supervisor}, do: pid

      [port] = children |> Enum.flat_map(&links/1) |> Enum.filter(&tcp?/1)
      port
    end)
  end

  @spec tcp?(term) :: boolean
  def tcp?(port), do: is_port(port) and Port.info(port, :name) == {:name, ~c"tcp_inet"}

  defp links(pid) do
    {:links, links} = Process.info(pid, :links)
    links
  end

  @doc "The socket of a connection, given its sender. Call it early: a closing port may no longer answer."
  @spec socket(sender :: port | pid) :: socket | nil
  def socket(sender) do
    or_else(nil, fn ->
      port = port(sender)
      {:ok, descriptor} = :inet.getfd(port)
      {:ok, local} = :inet.sockname(port)
      {:ok, remote} = :inet.peername(port)
      %{port: port, descriptor: descriptor, ends: {local, remote}}
    end)
  end

  @doc "Whether the VM still has a socket. A closing port stays in `Port.list/0` until it has sent its data."
  @spec open?(socket | nil) :: boolean
  def open?(nil), do: false
  def open?(socket), do: socket.port in Port.list()

  @doc "Reads an option of a socket, also while it is closing."
  @spec raw_option(socket | nil, {level :: integer, option :: integer}, size :: pos_integer) ::
          {:ok, binary} | {:error, term}
  def raw_option(socket, option, size) do
    with_duplicate(socket, &:socket.getopt_native(&1, option, size))
  end

  @doc "Makes a socket drop its unsent data, also while it is closing."
  @spec abort(socket | nil) :: :ok
  def abort(socket) do
    _aborted_or_gone =
      with_duplicate(socket, fn duplicate ->
        _ = :socket.setopt(duplicate, {:socket, :linger}, %{onoff: true, linger: 0})
        :socket.shutdown(duplicate, :read_write)
      end)

    :ok
  end

  # The VM may close the descriptor at any moment, even while its port is still listed, and give its number to another
  # socket. A duplicate can't change, so its ends show whether it is ours.
  #
  # `:socket.close/1` would make the socket blocking, for the original too, and its next write could freeze the VM. So the
  # duplicate has a process of its own, and closes when that ends.
  defp with_duplicate(socket, function) do
    use_duplicate = fn ->
      true = open?(socket)
      {:ok, duplicate} = :socket.open(socket.descriptor, %{dup: true})
      true = ends(duplicate) == socket.ends
      function.(duplicate)
    end

    {_pid, monitor} =
      spawn_monitor(fn -> Process.exit(self(), or_else({:error, :closed}, use_duplicate)) end)

    receive do: ({:DOWN, ^monitor, _, _, result} -> result)
  end

  defp ends(duplicate) do
    {:ok, local} = :socket.sockname(duplicate)
    {:ok, remote} = :socket.peername(duplicate)
    {{local.addr, local.port}, {remote.addr, remote.port}}
  end

  ## global

  @doc "Whether `global` counts this node as part of the cluster. If a dial to it fails, `global` cuts other connections."
  @spec global_expects?(node) :: boolean
  def global_expects?(node) do
    or_else(false, fn ->
      node in GenServer.call(:global_name_server, :get_known, @global_timeout)
    end)
  end

  @doc "Each recent report to `global` that one node has lost another."
  @spec global_losses() :: [%{reporter: node, lost: node, age_ms: integer}]
  def global_losses do
    or_else([], fn ->
      for {{reporter, lost}, {_, _, timer}} <- :ets.tab2list(:global_lost_connections) do
        left_ms = Process.read_timer(timer) || 0
        %{reporter: reporter, lost: lost, age_ms: @loss_kept_ms - left_ms}
      end
    end)
  end

  @doc """
  The view of a node's `global`, or nil if that isn't meant to know all nodes (`connect_all false`, global groups). The node
  needn't have this library. There is no timeout.
  """
  @spec global_view(node) :: global_view | nil
  def global_view(node) do
    server = {:global_name_server, node}

    or_else(nil, fn ->
      @global_protocol = GenServer.call(server, :get_protocol_version, :infinity)
      false = :erpc.call(node, :global_group, :group_configured, [])
      locks = :erpc.call(node, :ets, :lookup, [:global_locks, :global])

      {:state, {:conf, true = _connect_all, _}, %{} = known, synced, resolvers, _, _, _, _, _, _} =
        GenServer.call(server, :info, :infinity)

      %{
        done: Enum.filter(synced, &is_map_key(known, &1)),
        working: Enum.map(resolvers, fn {other, _tag, _resolver} -> other end),
        connections: for({{:connection_id, other}, id} <- known, into: %{}, do: {other, id}),
        # A lock for an exchange is requested by a pair of processes, one on each node.
        lockers: for({:global, [_, _] = pair, _} <- locks, pid <- pair, do: node(pid))
      }
    end)
  end

  @doc "Some of the global names of a node's own processes. There is no timeout."
  @spec global_names(node) :: [term]
  def global_names(node) do
    own = [{:"$1", [{:==, {:node, {:element, 2, :"$1"}}, node}], [{:element, 1, :"$1"}]}]

    or_else([], fn ->
      {names, _more} = :erpc.call(node, :ets, :select, [:global_names, own, @some_names])
      names
    end)
  end

  @doc """
  Makes `global` on this node and on a peer forget each other, and exchange their names again. These are the messages with
  which `global_group` takes a connected node out and back in. `global` ignores them unless they have its ID for the
  connection. There is no timeout.
  """
  @spec restart_exchange(peer :: node, id_here :: integer | nil, id_there :: integer | nil) :: :ok
  def restart_exchange(peer, id_here, id_there) do
    # After a failed dial, `global` has forgotten the ID too.
    id_here = id_here || :not_connected
    id_there = id_there || :not_connected

    tell_both = fn change ->
      _ = Process.send({:global_name_server, peer}, {change, node(), id_there}, [:noconnect])
      send(:global_name_server, {change, peer, id_here})
    end

    or_else(:ok, fn ->
      tell_both.(:group_nodedown)

      # Both ends must have forgotten each other before either starts again. The peer answers this once it has.
      _ = GenServer.call({:global_name_server, peer}, :get_protocol_version, :infinity)
      tell_both.(:group_nodeup)
      :ok
    end)
  end

  defp or_else(fallback, function) do
    function.()
  catch
    _kind, _reason -> fallback
  end
end
