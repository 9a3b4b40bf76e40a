defmodule NativeGossip.Cluster.Repair.WithoutTcpInfoTest do
  @moduledoc """
  A preloaded library shortens TCP_INFO as qemu does, and takes SO_DOMAIN away, which macOS lacks.
  """
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Lan, Mesh, Network, Patience}
  alias NativeGossip.Test.Load

  @source """
  #include <netinet/in.h>
  #include <netinet/tcp.h>
  #include <sys/syscall.h>
  #include <unistd.h>

  int getsockopt(int fd, int level, int name, void *value, socklen_t *size) {
    if (level == SOL_SOCKET && name == SO_DOMAIN) name = 9999;
    if (level == IPPROTO_TCP && name == TCP_INFO) *size = 4;
    return syscall(SYS_getsockopt, fd, level, name, value, size);
  }
  """

  @tag :tmp_dir
  test "nothing crashes, and a node can stop after a cut", %{network: network, tmp_dir: folder} do
    File.write!(Path.join(folder, "odd.c"), @source)
    {_, 0} = System.cmd("cc", ~w(-shared -fPIC -o odd.so odd.c), cd: folder)

    env = [{"LD_PRELOAD", Path.join(folder, "odd.so")}]
    [here, there] = Enum.map(1..2, &Lan.host(network, &1))
    args = ~w(-kernel net_ticktime 3600)
    [odd, other] = beams = [Lan.beam(here, args: args, env: env), Lan.beam(there, args: args)]
    assert File.read!("/proc/#{odd.os_pid}/maps") =~ "odd.so"

    Enum.each(beams, &Lan.child(&1, resolve: false, down_after: Patience.ms(6_000)))
    Mesh.await(beams)
    Await.until("it is heard", fn -> Lan.status(odd).peers.connected end, &(&1 == 1))
    assert {Lan.status(odd).repair_limits, Lan.warnings(odd)} == {[:no_tcp_info], []}

    Load.stream(odd, other)
    Network.split(network, [there])
    Load.await_stuck(odd)

    Mesh.await_none([odd])
    assert for({:error, line} <- Beam.logs(odd), do: line) == []
    Load.await_stop(odd)
  end
end
