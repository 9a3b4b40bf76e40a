defmodule NativeGossip.Test.Capture do
  @moduledoc "Records the frames that pass a host's interfaces, from inside a node on that host."

  @packet_family 17
  # ETH_P_ALL, in network byte order.
  @all_protocols :binary.decode_unsigned(<<3::16>>, :erlang.system_info(:endian))

  @spec start() :: :ok
  def start do
    {:ok, _agent} = Agent.start(&open/0, name: __MODULE__)
    :ok
  end

  defp open do
    {:ok, socket} = :socket.open(@packet_family, :raw, @all_protocols)
    socket
  end

  @doc "The frames since the last call, as far as the socket's buffer has held them."
  @spec take() :: binary
  def take, do: Agent.get(__MODULE__, &read(&1, ""))

  defp read(socket, frames) do
    case :socket.recv(socket, 0, 0) do
      {:ok, frame} -> read(socket, frames <> frame)
      {:error, :timeout} -> frames
    end
  end
end
