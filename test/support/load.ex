defmodule NativeGossip.Test.Load do
  @moduledoc "Traffic on a node's connections. An idle connection hides most faults."

  alias NativeGossip.Dev.{Await, Beam, Inside, Namespace, OsProcess}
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

  @doc "Waits until a socket of the node holds data that the OS doesn't take."
  @spec await_stuck(Beam.t()) :: true
  def await_stuck(beam) do
    Await.until("its data is stuck", fn -> Beam.call(beam, __MODULE__, :stuck?, []) end, & &1)
  end

  @doc false
  @spec stuck?() :: boolean
  def stuck? do
    Enum.any?(Port.list(), fn port ->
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

  @doc "Stops the node as SIGTERM does: first its application, then the VM, which waits for all sockets to send their data."
  @spec await_stop(Beam.t()) :: false
  def await_stop(beam) do
    Process.unlink(beam.peer)
    :ok = Beam.call(beam, Inside, :stop_node, [])
    Await.until("it has stopped", fn -> OsProcess.alive?(beam.os_pid) end, &not/1)
  end
end
