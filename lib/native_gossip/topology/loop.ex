defmodule NativeGossip.Topology.Loop do
  @moduledoc false
  # The process that serves the Rust loop on a dirty IO scheduler. Between two slices it emits events and answers
  # questions. It must not trap exits: a process that does won't notice them inside a NIF.

  use GenServer

  alias NativeGossip.{Events, Finding, Native, Options, Prober}
  alias NativeGossip.Topology.{Directory, NodeWatch}

  # In ms. System messages, code purging and garbage collection wait for the end of a slice. Longer ones save little CPU.
  @slice 2_000

  # The BEAM doesn't notify processes when the node gets a name, so the loop polls.
  @unnamed_slice 1_000

  # Files and code loading need dirty IO schedulers, too. So loops use at most half of them, and if there are more loops,
  # each serves for this time (in ms) when its turn comes.
  @turn 50

  @type about :: %{
          topology: atom,
          heartbeat_form: Options.heartbeat_form(),
          authentication: :compatible | :required,
          prober: pid | nil,
          warnings: [Events.t()]
        }

  @doc "Like `Native.open/2`, but raises a readable error that starts with `failed`, and keeps the secret out of it."
  @spec open(Options.t(), refresh_ms :: pos_integer | nil, failed :: String.t()) :: Native.t()
  def open(options, refresh_ms, failed) do
    Native.open(options, refresh_ms)
  rescue
    error -> reraise readable(error, failed), without_arguments(__STACKTRACE__)
  end

  defp readable(%ErlangError{original: {errno, text}}, failed) when is_binary(text) do
    hint = Finding.Table.hint(:socket, elem(:os.type(), 1), errno)
    RuntimeError.exception(Enum.join(["#{failed}: #{text}" | List.wrap(hint)], ". "))
  end

  defp readable(error, _failed), do: error

  @doc "Replaces the arguments in a stack trace by their number: logs print them, and the secret may be among them."
  @spec without_arguments(Exception.stacktrace()) :: Exception.stacktrace()
  def without_arguments(stack) do
    for call <- stack do
      case call do
        {module, function, arguments, location} when is_list(arguments) ->
          {module, function, length(arguments), location}

        other ->
          other
      end
    end
  end

  @doc """
  Starts the process, linked to the owner of the loop. It serves the loop after `begin/1`.
  """
  @spec start_link(Native.t(), about) :: GenServer.on_start()
  def start_link(loop, about), do: GenServer.start_link(__MODULE__, {loop, about})

  @doc """
  Begins to serve. Register the topology first, as handlers of its events may ask about it.
  """
  @spec begin(pid) :: :ok
  def begin(process), do: GenServer.cast(process, :begin)

  @doc "Replaces the addresses of the seeds, and the warnings about them."
  @spec set_seeds(pid, Native.t(), [{:inet.ip_address(), :inet.port_number()}], [Events.t()]) ::
          :ok
  def set_seeds(process, loop, targets, warnings) do
    :ok = Native.set_seeds(loop, targets)
    GenServer.cast(process, {:seeds, warnings})
  end

  @doc "Interrupts the slice and returns `facts/2`. After an error, no answer arrives later."
  @spec snapshot(pid, Native.t(), timeout) ::
          {:ok, map} | {:error, :own_loop | :stopped | :timeout}
  def snapshot(process, _loop, _timeout) when process == self(), do: {:error, :own_loop}

  def snapshot(process, loop, timeout) do
    request = :gen_server.send_request(process, :snapshot)
    :ok = Native.interrupt(loop)

    case :gen_server.receive_response(request, timeout) do
      {:reply, answer} -> {:ok, answer}
      {:error, _reason} -> {:error, :stopped}
      :timeout -> {:error, :timeout}
    end
  end

  @doc "What a status is made from. Only the process that serves the loop may call this."
  @spec facts(Native.t(), [Events.t()]) :: %{status: map, peers: [map], warnings: [Events.t()]}
  def facts(loop, warnings),
    do: %{status: Native.status(loop), peers: Native.peers(loop), warnings: warnings}

  @doc """
  Whether the loops of this BEAM take turns, as they may use only half of its dirty IO schedulers.
  """
  @spec crowded?() :: boolean
  def crowded?, do: Native.loops() > at_once()

  defp at_once, do: max(1, div(:erlang.system_info(:dirty_io_schedulers), 2))

  @doc """
  When a loop may serve at this time in ms, if loops take turns: how long, or after which pause.

      iex> for place <- [0, 1, 4], do: NativeGossip.Topology.Loop.turn(place, 5, 2, 110)
      [wait: 40, wait: 40, serve: 40]
  """
  @spec turn(
          place :: non_neg_integer,
          loops :: pos_integer,
          at_once :: pos_integer,
          now :: integer
        ) ::
          {:serve | :wait, milliseconds :: pos_integer}
  def turn(place, loops, at_once, now) do
    groups = div(loops + at_once - 1, at_once)
    left = @turn - Integer.mod(now, @turn)
    turns = Integer.mod(div(place, at_once) - Integer.floor_div(now, @turn), groups)
    if turns == 0, do: {:serve, left}, else: {:wait, left + (turns - 1) * @turn}
  end

  @impl GenServer
  def init({loop, about}),
    do: {:ok, %{loop: loop, about: about, watch: {:unnamed_since, now()}, seed_warnings: []}}

  # A timeout of 0 means: once there are no more messages.
  @impl GenServer
  def handle_cast(:begin, state), do: {:noreply, state, 0}

  def handle_cast({:seeds, warnings}, state),
    do: {:noreply, %{state | seed_warnings: warnings}, 0}

  @impl GenServer
  def handle_call(:snapshot, _from, %{about: about} = state) do
    state = %{state | watch: watch(state.watch, about)}
    of_node = NodeWatch.warnings(state.watch, about.authentication)
    facts = facts(state.loop, of_node ++ about.warnings ++ state.seed_warnings)
    # Serves before the next question, so that heartbeats don't wait for many.
    {:reply, facts, state, {:continue, :answered}}
  end

  @impl GenServer
  def handle_continue(:answered, state) do
    # The answer may have megabytes, and this process hardly allocates anything that would collect them.
    :erlang.garbage_collect()
    serve(state, 0)
  end

  @impl GenServer
  def handle_info(:timeout, state) do
    loops = Native.loops()

    if loops > at_once() do
      place = Enum.find_index(Directory.all(), &(&1.loop == self())) || 0

      case turn(place, loops, at_once(), now()) do
        {:serve, left} -> serve(state, left)
        {:wait, pause} -> {:noreply, state, pause}
      end
    else
      serve(state, if(state.watch == :named, do: @slice, else: @unnamed_slice))
    end
  end

  # A handler of events may have left messages.
  def handle_info(_stray, state), do: {:noreply, state, 0}

  defp serve(%{loop: loop, about: about} = state, slice) do
    state = %{state | watch: watch(state.watch, about)}
    {status, events} = Native.serve(loop, name(), debug(), slice)
    Enum.each(events, &emit(&1, state))

    case status do
      :serving -> {:noreply, state, 0}
      :stopped -> {:stop, {:shutdown, :stopped}, state}
    end
  end

  # A node that is started with `--name undefined` gets its name from the first node that it connects to.
  defp name do
    dynamic? = match?(%{name_type: :dynamic}, :net_kernel.get_state())
    if dynamic? and node() == :nonode@nohost, do: :dynamic, else: node()
  end

  defp watch(before, %{topology: topology} = about) do
    {news, watch} = NodeWatch.observe(before, Node.alive?(), now())
    if news, do: Events.emit(topology, {news, %{node: node()}})

    # The node gets its final cookie together with its name.
    if watch == :named and before != :named,
      do: Enum.each(NodeWatch.warnings(watch, about.authentication), &Events.emit(topology, &1))

    watch
  end

  # The name became an atom when the node was announced.
  defp emit({:probe_due, %{node: name}}, state) do
    heard_from = Enum.find_value(Native.peers(state.loop), &(&1.name == name && &1.address))
    Prober.probe(state.about.prober, String.to_existing_atom(name), heard_from)
  end

  # Rust doesn't know the form in the words of the options.
  defp emit({:group_joined, fields}, %{about: about}) do
    event = {:group_joined, Map.put(fields, :heartbeat_form, about.heartbeat_form)}
    Events.emit(about.topology, event)
  end

  defp emit(event, state), do: Events.emit(state.about.topology, event)

  defp now, do: System.monotonic_time(:millisecond)

  # Like Cluster.Logger, which also reads it each time, so that it can change at runtime.
  defp debug, do: Application.get_env(:libcluster, :debug, false) not in [nil, false, "false"]
end
