defmodule NativeGossip.Dev.FreePort do
  @moduledoc """
  Free ports that no other caller gets, and that the system doesn't give to sockets without a port
  of their own.

  A port isn't bound until its test needs it, and several VMs may run tests at once. So each VM
  reserves a block of ports, by listening on the first one.
  """

  @block_size 500

  # The ports of the Rust tests begin at 30000, and the ephemeral ones of Linux at 32768.
  @blocks 10_000..29_999//@block_size

  @spec udp :: :inet.port_number()
  def udp, do: free(&:gen_udp.open/1, &:gen_udp.close/1)

  @spec tcp :: :inet.port_number()
  def tcp, do: free(&:gen_tcp.listen(&1, ip: :loopback), &:gen_tcp.close/1)

  defp free(open, close) do
    _started_or_running = Agent.start(fn -> [] end, name: __MODULE__)
    port = Agent.get_and_update(__MODULE__, &take/1, :infinity)

    case open.(port) do
      {:ok, socket} ->
        :ok = close.(socket)
        port

      {:error, _reason} ->
        free(open, close)
    end
  end

  defp take([port | rest]), do: {port, rest}
  defp take([]), do: take(Enum.find_value(@blocks, &reserve/1) || raise("no ports are free"))

  defp reserve(first) do
    case :gen_tcp.listen(first, ip: :loopback) do
      {:ok, _held_by_the_agent} -> Enum.to_list((first + 1)..(first + @block_size - 1))
      {:error, _reason} -> nil
    end
  end
end
