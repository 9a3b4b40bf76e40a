defmodule NativeGossip.Dev.Everyday.Actions do
  @moduledoc "The parts of `NativeGossip.Dev.Everyday` that run inside its nodes."

  # More than the buffers of a connection hold, so that some of it is still unsent when the
  # connection ends.
  @message_bytes 900_000

  @spec connect(node) :: boolean | :ignored
  def connect(node), do: Node.connect(node)

  @spec ping(node) :: :pong | :pang
  def ping(node), do: Node.ping(node)

  @spec call(node) :: term
  def call(node), do: :rpc.call(node, Function, :identity, [:answer])

  @doc "The reason with which a monitor of a name that no process has fires."
  @spec monitor(node) :: term
  def monitor(node) do
    monitor = Process.monitor({:no_such_name, node})
    receive do: ({:DOWN, ^monitor, _, _, reason} -> reason)
  end

  @doc """
  Sends a large message to the sink of a node, and gives Erlang a moment to hand it to the
  connection.
  """
  @spec send_last_message(node) :: :ok
  def send_last_message(node) do
    send({__MODULE__, node}, :binary.copy("x", @message_bytes))
    Process.sleep(200)
  end

  @doc "Starts a process that counts messages until the connection to this node ends."
  @spec start_sink(node) :: :ok
  def start_sink(node) do
    caller = self()

    spawn(fn ->
      Process.register(self(), __MODULE__)
      Node.monitor(node, true)
      send(caller, :counting)
      count(0)
    end)

    receive do: (:counting -> :ok)
  end

  @doc "Waits for the end of that connection, and returns the count."
  @spec delivered() :: non_neg_integer
  def delivered do
    send(__MODULE__, {:report_to, self()})
    receive do: ({:delivered, count} -> count)
  end

  defp count(count) do
    receive do
      message when is_binary(message) -> count(count + 1)
      {:nodedown, _node} -> report(count)
    end
  end

  defp report(count) do
    receive do
      {:report_to, caller} ->
        Process.unregister(__MODULE__)
        send(caller, {:delivered, count})
    end
  end
end
