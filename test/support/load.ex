defmodule NativeGossip.Test.Load do
  @moduledoc """
  Traffic on a node's connections, and work for its schedulers. An idle node hides most faults.
  """

  alias NativeGossip.Dev.{Await, Beam, Namespace, OsProcess}
  alias NativeGossip.Dev.Network.Host

  @doc "Makes the node send up to 2 MB a second to another one, whenever they are connected."
  @spec stream(Beam.t(), Beam.t()) :: pid
  def stream(from, to),
    do: Beam.call(from, Kernel, :spawn, [__MODULE__, :send_forever, [to.name]])

  @doc false
  @spec send_forever(node) :: no_return
  def send_forever(node) do
    _ = :erlang.send({:nobody, node}, :binary.copy("x", 20_000), [:noconnect])
    Process.sleep(10)
    send_forever(node)
  end

  @doc "Makes the node send more to another one than the OS can hold."
  @spec flood(Beam.t(), Beam.t()) :: pid
  def flood(from, to), do: Beam.call(from, Kernel, :spawn, [__MODULE__, :send_much, [to.name]])

  @doc false
  @spec send_much(node) :: :ok | :noconnect
  def send_much(node),
    do: :erlang.send({:nobody, node}, :binary.copy("x", 50_000_000), [:noconnect])

  @doc """
  Runs in a node. Sends to a process of a frozen node until the OS takes no more, but not so much
  that messages stay in Erlang's own queue. Returns their number.
  """
  @spec fill(node, Process.dest()) :: pos_integer
  def fill(node, inbox) do
    socket = NativeGossip.Topology.Distribution.sockets([node])[node]

    full_after? = fn ms ->
      Process.sleep(ms)
      Port.info(socket, :queue_size) != {:queue_size, 0}
    end

    Enum.find(Stream.iterate(1, &(&1 + 1)), fn _count ->
      send(inbox, :binary.copy("x", 30_000))
      full_after?.(10) and full_after?.(500)
    end)
  end

  @doc """
  Runs in a node. Connects to another one, sends more than the OS takes, and disconnects 30 ms
  later.
  """
  @spec visit(node) :: boolean
  def visit(node) do
    data = :binary.copy("x", 10_000_000)
    true = Node.connect(node)
    spawn(fn -> :erlang.send({:nobody, node}, data, [:noconnect]) end)
    Process.sleep(30)
    Node.disconnect(node)
  end

  @doc """
  Calls a function at the priority of Erlang's dials, in a node with one scheduler. For this long,
  no process of normal priority runs. Returns the result, and whether it came during that time or
  after it.
  """
  @spec call_starved(Beam.t(), {module, atom, list}, ms :: pos_integer) ::
          {:during | :after, term}
  def call_starved(beam, call, ms), do: Beam.call(beam, __MODULE__, :starve_and_call, [call, ms])

  @doc false
  @spec starve_and_call({module, atom, list}, pos_integer) :: {:during | :after, term}
  def starve_and_call({module, function, arguments}, ms) do
    priority = Process.flag(:priority, :max)
    spinner = Process.spawn(&spin/0, priority: :high)
    _ = Process.spawn(fn -> kill_after(spinner, ms) end, priority: :max)

    result = apply(module, function, arguments)
    time = if Process.alive?(spinner), do: :during, else: :after
    Process.exit(spinner, :kill)
    Process.flag(:priority, priority)
    {time, result}
  end

  @spec spin() :: no_return
  defp spin, do: spin()

  defp kill_after(pid, ms) do
    Process.sleep(ms)
    Process.exit(pid, :kill)
  end

  @doc "Waits until this many sockets of the node hold data that the OS doesn't take."
  @spec await_stuck(Beam.t(), sockets :: pos_integer) :: pos_integer
  def await_stuck(beam, sockets \\ 1) do
    stuck = fn -> Beam.call(beam, __MODULE__, :stuck_sockets, []) end
    Await.until("its data is stuck", stuck, &(&1 >= sockets))
  end

  @doc false
  @spec stuck_sockets() :: non_neg_integer
  def stuck_sockets do
    Enum.count(Port.list(), fn port ->
      Port.info(port, :name) == {:name, ~c"tcp_inet"} and
        match?({:queue_size, bytes} when bytes > 10_000, Port.info(port, :queue_size))
    end)
  end

  @doc "Waits until the node's OS has no more data for a host."
  @spec await_dropped(Host.t(), Beam.t()) :: String.t()
  def await_dropped(host, beam) do
    enter = ["nsenter", "--net=/proc/#{beam.os_pid}/ns/net", "--"]
    sockets = fn -> Namespace.read(enter, ~w(ss -Htn state established dst #{host.address})) end
    Await.until("its data is dropped", sockets, &(&1 == ""))
  end

  @doc """
  Sends SIGTERM, and waits until the VM has ended. A VM first waits for its sockets to send their
  data.
  """
  @spec await_stop(Beam.t()) :: false
  def await_stop(beam) do
    Process.unlink(beam.peer)
    OsProcess.terminate(beam.os_pid)
    Await.until("it has stopped", fn -> OsProcess.alive?(beam.os_pid) end, &not/1)
  end
end
