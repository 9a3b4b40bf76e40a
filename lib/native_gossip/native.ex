defmodule NativeGossip.Native do
  @moduledoc false
  # The NIFs. `NativeGossip.Topology.Loop` serves a loop; other processes only call functions that never wait.
  # A module with NIFs can't be reloaded while it is loaded, so this one contains only stubs.

  # The compiler would load it before cargo has built the library.
  @compile {:autoload, false}
  @on_load :load

  @typedoc "A loop: a node of the protocol with its socket."
  @opaque t :: reference

  @typedoc "`:timed_out` is like `:down`, because the ticks of the connection timed out."
  @type outcome :: :connected | :unreachable | :down | :timed_out

  @doc """
  Opens a loop with options from `NativeGossip.Options.validate!/2`. The first call of `serve/4` opens its socket.

  The caller is its owner: it gets `{:gossip_peer, node}` for each node that it should connect to, and the loop closes when
  it ends.

  A connected node is announced again after `refresh_interval` milliseconds, when its next heartbeat arrives. With nil it
  isn't: then the owner also reports each `:nodeup`, and gives other nodes time to connect first.

  Raises `ErlangError` with `{code, text}`, the error of the system, if there are no file descriptors left. Its stack trace
  contains the options. `NativeGossip.Topology.Loop.open/3` handles both.
  """
  @spec open(NativeGossip.Options.t(), refresh_interval :: pos_integer | nil) :: t
  def open(_options, _refresh_interval), do: :erlang.nif_error(:not_loaded)

  @doc """
  Serves the loop on a dirty IO scheduler for `slice` milliseconds. It returns sooner if there are events, or after
  `interrupt/1`. Call it again at once, from the same process, as long as it returns `:serving`. If that process isn't the
  owner, it must be linked to it.

  `node` is the present name of this node. With `:nonode@nohost`, no heartbeats are sent. With `:dynamic`, neither, but the
  loop announces every node that it hears, since this node gets its name from the first one it connects to. With `debug`, each heartbeat is an
  event. `NativeGossip.Events` lists the events.

  Raises `ErlangError` with `{code, text}`, like `open/2`, if the system can't wait for packets.
  """
  @spec serve(t, node | :dynamic, debug :: boolean, slice :: non_neg_integer) ::
          {:serving | :stopped, [NativeGossip.Events.t()]}
  def serve(_loop, _node, _debug, _slice), do: :erlang.nif_error(:not_loaded)

  @doc """
  Makes the present call of `serve/4` return, or the next one if there is none. So the process that serves the loop reads
  its messages.
  """
  @spec interrupt(t) :: :ok
  def interrupt(_loop), do: :erlang.nif_error(:not_loaded)

  @doc """
  The fields of `NativeGossip.Status`. Only the process that serves the loop may call it: others would wait for `serve/4`.
  """
  @spec status(t) :: map
  def status(_loop), do: :erlang.nif_error(:not_loaded)

  @doc """
  The fields of `NativeGossip.Peer`, for each peer. Only the process that serves the loop may call it.
  """
  @spec peers(t) :: [map]
  def peers(_loop), do: :erlang.nif_error(:not_loaded)

  @doc """
  Where a peer has lately proved to be; nil if it wasn't heard. Only the process that serves the loop may call it.
  """
  @spec dialable(t, name :: String.t()) :: [:inet.ip_address()] | nil
  def dialable(_loop, _name), do: :erlang.nif_error(:not_loaded)

  @doc """
  Reports the outcome of an announcement, once for each, or a connection that began or ended without one.
  """
  @spec report(t, node, outcome) :: :ok
  def report(_loop, _node, _outcome), do: :erlang.nif_error(:not_loaded)

  @doc """
  Replaces the addresses that get heartbeats in addition to the group. All are of the family of `multicast_addr`.
  """
  @spec set_seeds(t, [{:inet.ip_address(), :inet.port_number()}]) :: :ok
  def set_seeds(_loop, _targets), do: :erlang.nif_error(:not_loaded)

  @doc """
  Announces that this node is shutting down, by four heartbeats within a second. After that the loop
  sends no heartbeats and announces no peers.
  """
  @spec drain(t) :: :ok
  def drain(_loop), do: :erlang.nif_error(:not_loaded)

  @doc """
  The counters of `NativeGossip.counters/1`.
  """
  @spec counters(t) :: %{atom => non_neg_integer}
  def counters(_loop), do: :erlang.nif_error(:not_loaded)

  @doc """
  The counts of `NativeGossip.readiness/1`, as of the end of the last slice.
  """
  @spec readiness(t) :: %{unsigned: non_neg_integer, signed: [non_neg_integer]}
  def readiness(_loop), do: :erlang.nif_error(:not_loaded)

  @doc """
  The number of open loops in this BEAM. Each holds a dirty IO scheduler while it is served.
  """
  @spec loops() :: non_neg_integer
  def loops, do: :erlang.nif_error(:not_loaded)

  @doc """
  The pause in ms after this number of log lines about the same thing: none at first, then doubling to four hours.
  """
  @spec log_pause(lines :: non_neg_integer) :: non_neg_integer
  def log_pause(_lines), do: :erlang.nif_error(:not_loaded)

  @doc "The names that events from Rust use, for a test that each has a sentence."
  @spec names() :: %{events: [atom], faults: [atom], refusals: [atom]}
  def names, do: :erlang.nif_error(:not_loaded)

  @doc false
  def load do
    :native_gossip
    |> :code.priv_dir()
    |> :filename.join(~c"native/native_gossip_nif")
    |> :erlang.load_nif(0)
  end
end
