defmodule NativeGossip.Resolve.OwnName do
  @moduledoc false
  # Finds out where this node's own host name leads other hosts.
  #
  # The resolver of the OS can't say that. It stops at Debian's line for the name at the loopback,
  # and systemd answers the host's name with whichever addresses the host has now. While a VPN is
  # late, those are the LAN's.

  alias NativeGossip.Otp
  alias NativeGossip.Otp.HostsFile
  alias NativeGossip.Topology.Seeds.Dns
  alias NativeGossip.Util.{Address, Deadline, NodeName}

  # systemd-resolved gives those same answers at this address. The file has its own name servers.
  @systemd_stub {{127, 0, 0, 53}, 53}
  @systemd_servers "/run/systemd/resolve/resolv.conf"

  @doc "The address in a node's name, or else those in the hosts file, or else those in the DNS."
  @spec addresses(node, Address.family(), timeout) :: [:inet.ip_address()]
  def addresses(node, family, timeout) do
    host = NodeName.host(node)

    with [] <- Enum.reject(HostsFile.addresses(host, family), &Address.loopback?/1) do
      case Deadline.within(timeout, fn -> Dns.from_name_server(host, family, servers()) end) do
        {:error, _reason} -> []
        addresses -> addresses
      end
    end
  end

  # `File.read/1` would make a dial wait for the file server.
  defp servers do
    with true <- @systemd_stub in Otp.name_servers(),
         {:ok, text} <- :prim_file.read_file(@systemd_servers) do
      listed = Regex.scan(~r/^nameserver \K\S+/m, text)

      [
        nameservers:
          for([text] <- listed, {:ok, address} <- [Address.parse(text)], do: {address, 53})
      ]
    else
      false -> []
      {:error, _unreadable} -> [nameservers: []]
    end
  end
end
