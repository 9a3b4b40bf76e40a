defmodule NativeGossip.Dev.FreePort do
  @moduledoc """
  Free ports that no other caller in this VM gets, and that the system doesn't give to sockets without a port of their own.
  """

  # The ephemeral ports of Linux begin at 32768.
  @ports 10_000..32_000

  @spec udp :: :inet.port_number()
  def udp, do: free(&:gen_udp.open/1, &:gen_udp.close/1)

  @spec tcp :: :inet.port_number()
  def tcp, do: free(&:gen_tcp.listen(&1, []), &:gen_tcp.close/1)

  defp free(open, close) do
    # VMs that run at the same time begin at different places.
    number = System.unique_integer([:positive, :monotonic]) + 97 * String.to_integer(System.pid())
    port = Enum.at(@ports, rem(number, Enum.count(@ports)))

    case open.(port) do
      {:ok, socket} ->
        :ok = close.(socket)
        port

      {:error, _reason} ->
        free(open, close)
    end
  end
end
