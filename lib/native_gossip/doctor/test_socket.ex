defmodule NativeGossip.Doctor.TestSocket do
  @moduledoc false
  # A UDP socket for the doctor's test packets, set up like the topology's own. It closes with the
  # calling process.

  alias NativeGossip.{Options, Status}
  alias NativeGossip.Util.{Address, Clock}

  @type t :: :socket.socket()
  @type result :: :ok | {:error, term}

  @longest_packet 2_048

  @spec open(Options.t()) :: {:ok, t} | {:error, term}
  def open(options) do
    family = Address.family(options.multicast_addr)
    ttl = if family == :inet, do: {:ip, :multicast_ttl}, else: {:ipv6, :multicast_hops}

    with {:ok, socket} <- :socket.open(family, :dgram, :udp),
         :ok <- :socket.setopt(socket, {:socket, :broadcast}, options.broadcast_only),
         :ok <- :socket.setopt(socket, ttl, options.multicast_ttl) do
      {:ok, socket}
    end
  rescue
    # On Windows, :socket only exists since OTP 26.
    _error -> {:error, :enotsup}
  end

  @doc "Opens a socket on the topology's port, next to any nodes, and joins the group."
  @spec listen(Options.t(), [Status.membership()]) :: {:ok, t} | {:error, term}
  def listen(options, interfaces) do
    with {:ok, socket} <- open(options),
         :ok <- :socket.setopt(socket, {:socket, :reuseaddr}, true),
         :ok <- reuse_port(socket, :os.type()),
         :ok <- :socket.bind(socket, sockaddr({options.if_addr, options.port})) do
      Enum.each(interfaces, &join(socket, options.multicast_addr, &1))
      {:ok, socket}
    end
  end

  # The same choice as `share_port` in socket.rs: macOS and the BSDs only share a port if all its
  # sockets set this.
  defp reuse_port(socket, {:unix, os}) when os not in [:linux, :sunos] do
    :socket.setopt(socket, {:socket, :reuseport}, true)
  end

  defp reuse_port(_socket, _os), do: :ok

  defp join(socket, group, interface) do
    {level, id} = selector(interface)
    :socket.setopt(socket, {level, :add_membership}, %{multiaddr: group, interface: id})
  end

  @spec send_to(t, binary, Status.socket_address()) :: result
  def send_to(socket, packet, target), do: :socket.sendto(socket, packet, sockaddr(target))

  @spec send_to_group(t, binary, Options.t(), Status.membership()) :: result
  def send_to_group(socket, packet, options, interface) do
    case choose_interface(socket, options, interface) do
      :ok -> send_to(socket, packet, {options.multicast_addr, options.port})
      {:error, reason} -> {:error, reason}
    end
  end

  defp choose_interface(_socket, %Options{broadcast_only: true}, _interface), do: :ok

  defp choose_interface(socket, _options, interface) do
    {level, id} = selector(interface)
    :socket.setopt(socket, {level, :multicast_if}, id)
  end

  @doc "Streams the packets that arrive until a monotonic time, each with its source."
  @spec stream(t, deadline_ms :: integer) :: Enumerable.t()
  def stream(socket, deadline) do
    Stream.repeatedly(fn -> deadline - Clock.now() end)
    |> Stream.take_while(fn time_left -> time_left > 0 end)
    |> Stream.flat_map(&receive_one(socket, &1))
  end

  defp receive_one(socket, timeout) do
    case :socket.recvfrom(socket, @longest_packet, [], timeout) do
      {:ok, {source, packet}} -> [{packet, source}]
      {:error, _reason} -> []
    end
  end

  @doc """
  Sends a reply to the source of a packet, as `stream/2` gave it. Unlike an address tuple, that
  source includes the zone that a link-local address needs.
  """
  @spec reply(t, binary, source :: :socket.sockaddr()) :: result
  def reply(socket, packet, source), do: :socket.sendto(socket, packet, source)

  defp selector(%{address: {_, _, _, _} = address}), do: {:ip, address}
  defp selector(%{index: index}), do: {:ipv6, index}

  defp sockaddr({address, port}) do
    %{family: Address.family(address), addr: address, port: port}
  end
end
