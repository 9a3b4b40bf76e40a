defmodule NativeGossip.Doctor.Listener do
  @moduledoc false
  # Receives heartbeats for the doctor, through the running topology if there is one. Otherwise it
  # opens a Rust loop of its own. That loop has no node name, so it receives like a node but sends
  # nothing. It closes when the process that opened it exits.

  alias NativeGossip.{Native, Status}
  alias NativeGossip.Diagnosis.Snapshot
  alias NativeGossip.Doctor.{Exchange, Plan}
  alias NativeGossip.Topology.{Directory, Entry, Loop}
  alias NativeGossip.Topology.Seeds.{Dns, SeedList}
  alias NativeGossip.Util.{Address, Clock}

  @opaque t :: {:running, Entry.t()} | {:own, Native.t(), Plan.t(), seeds :: [map]}

  @typedoc "Whether a packet that this host sent to the group arrived back at its own socket."
  @type echo :: :heard | :unheard | :untested | {:unsent, reason :: term}

  # In ms.
  @echo_timeout 1_000
  @lookup_timeout 5_000
  @slice 50

  @spec open(Plan.t()) :: t
  def open(%Plan{running: nil} = plan) do
    native = Loop.open(plan.options, nil, :doctor)
    :ok = Native.set_unicast(native, not can_leave_unicast?(plan.options))
    seeds = resolve(plan.options)
    :ok = Native.set_seeds(native, SeedList.targets(seeds))
    {:own, native, plan, SeedList.describe(seeds)}
  end

  def open(%Plan{running: entry}), do: {:running, entry}

  defp resolve(options) do
    list = %SeedList{seeds: options.seeds}

    answers =
      SeedList.look_up(
        list,
        Address.family(options.multicast_addr),
        &Dns.seed/2,
        @lookup_timeout
      )

    %{
      list
      | addresses: for({name, {:ok, addresses}} <- answers, into: %{}, do: {name, addresses})
    }
  end

  # If several sockets share a port, only one of them gets each unicast packet. So the doctor
  # leaves those to the nodes on this host, wherever it can do that and still hear all other
  # heartbeats.
  defp can_leave_unicast?(options) do
    case :os.type() do
      {:unix, :linux} -> true
      {:unix, _other} -> not options.broadcast_only and options.if_addr == {0, 0, 0, 0}
      {:win32, _nt} -> false
    end
  end

  @doc "Listens until a monotonic time, and returns what is known then."
  @spec listen(t, deadline_ms :: integer) :: Snapshot.t()
  def listen({:running, entry}, deadline) do
    Process.sleep(max(deadline - Clock.now(), 0))
    Snapshot.take!(entry, :peers)
  end

  def listen({:own, native, plan, seeds} = listener, deadline) do
    serve(native)

    if Clock.now() < deadline do
      listen(listener, deadline)
    else
      native
      |> Snapshot.read(:peers)
      |> Snapshot.new(plan.topology, plan.options, plan.warnings, seeds)
    end
  end

  @doc """
  Tests whether a packet that is sent on an interface comes back. A running topology tests that
  with each heartbeat and reports its own finding, so the result is then `:untested`.
  """
  @spec echo(t, Status.membership()) :: echo
  def echo({:running, _entry}, _membership), do: :untested

  def echo({:own, native, plan, _seeds}, membership) do
    heard_before = Native.counters(native).doctor

    case Exchange.send_to_self(plan.options, membership) do
      :ok -> await_echo(native, heard_before, Clock.now() + @echo_timeout)
      unsent_or_untested -> unsent_or_untested
    end
  end

  defp await_echo(native, heard_before, deadline) do
    serve(native)

    cond do
      Native.counters(native).doctor > heard_before -> :heard
      Clock.now() < deadline -> await_echo(native, heard_before, deadline)
      true -> :unheard
    end
  end

  @doc "Returns the addresses and the port in a peer's heartbeats."
  @spec place(t, name :: String.t()) :: Native.place() | nil
  def place({:own, native, _plan, _seeds}, name), do: Native.place(native, name)

  # If the topology runs twice, the snapshot may be that of the duplicate (see `Snapshot.take/2`).
  def place({:running, entry}, name),
    do: Enum.find_value([entry | Directory.duplicates(entry)], &Native.place(&1.native, name))

  defp serve(native) do
    {_status, _events} = Native.serve(native, :nonode@nohost, _debug? = false, @slice)
    :ok
  end
end
