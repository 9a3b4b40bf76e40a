defmodule NativeGossip.Cluster.Resolve.VpnPropertyTest do
  @moduledoc """
  Nothing about this host lets a dial leave the network that the peer's name gives. `SEED` chooses
  the cases. Their addresses come from a few small ranges, so that many share a subnet.
  """
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Beam, Lan, Namespace}
  alias NativeGossip.Dev.Network.Host
  alias NativeGossip.Resolve.{Target, Vpn}
  alias NativeGossip.Test.Amount

  @ranges %{
    inet: ~w(10.77.0. 10.77.1. 10.8.0. 100.64.0. 203.0.113.),
    inet6: ~w(fd00:77:: fd00:77:0:1:: 2001:db8::)
  }
  @prefixes %{inet: [8, 16, 24, 28, 32], inet6: [48, 64, 128]}
  @loopbacks %{inet: ~w(127.0.0.1 127.0.0.2 127.0.6.1), inet6: ~w(::1)}

  for family <- [:inet, :inet6] do
    @tag :tmp_dir
    test "an address, a full name or a line allows no other host's address (#{family})",
         context do
      :rand.seed(:exsss, Amount.seed())
      file = Path.join(context.tmp_dir, "hosts")
      File.write!(file, "")
      host = Host.with_hosts_file(Lan.host(context.network, 1), file)
      beam = Lan.beam(host, name: nil)

      for _setup <- 1..10 do
        own = renumber(host, unquote(family))
        for _case <- 1..40, do: check(beam, file, unquote(family), own)
      end
    end
  end

  defp check(beam, file, family, own) do
    # This node's name may also lead to an address that its host has lost.
    {ours, our_lines} = name("room9", Enum.random([address(family) | own]))

    named = Enum.random([address(family), Enum.random(own ++ @loopbacks[family])])
    {theirs, their_lines, resolved} = confining_name(named)
    File.write!(file, Enum.join(our_lines ++ their_lines, "\n"))

    target = %{Beam.call(beam, Target, :new, ["app", theirs, family]) | ours: :"app@#{ours}"}
    allows? = &Beam.call(beam, Vpn, :allows_any?, [target, Enum.map(&1, fn a -> ip(a) end), &2])
    others = Enum.uniq(for _ <- 1..8, do: address(family)) -- [named | own]
    setup = inspect(own: own, ours: ours, theirs: theirs, lines: File.read!(file), to: others)

    refute allows?.(others, resolved), setup
    assert allows?.([named], ip(named)), setup
    assert allows?.([hd(own)], resolved), setup
  end

  defp name(host, address) do
    Enum.random([
      {address, []},
      {host, []},
      {host, ["#{address} #{host}"]},
      {"#{host}.test", ["#{address} #{host}.test"]},
      {"#{host}.test", ["127.0.1.1 #{host}.test"]}
    ])
  end

  # Returns the host in the peer's name, its lines, and the resolver's answer.
  defp confining_name(address) do
    Enum.random([
      {address, [], ip(address)},
      {"room2.test", [], ip(address)},
      {"room2.test", [], nil},
      {"room2.test", ["127.0.1.1 room2.test"], {127, 0, 1, 1}},
      {"room2.test", ["#{address} room2.test"], ip(address)},
      {"room2", ["#{address} room2"], ip(address)},
      {"room2", ["127.0.1.1 room2", "#{address} room2"], {127, 0, 1, 1}}
    ])
  end

  defp renumber(host, family) do
    own = Enum.uniq(for _ <- 1..Enum.random(1..3), do: address(family))
    additions = for one <- own, do: "addr add #{one}/#{Enum.random(@prefixes[family])} dev eth0"
    Namespace.ip(host.enter, ["addr flush dev eth0" | additions])
    own
  end

  defp address(family), do: "#{Enum.random(@ranges[family])}#{Enum.random(1..20)}"

  defp ip(text) do
    {:ok, address} = :inet.parse_address(to_charlist(text))
    address
  end
end
