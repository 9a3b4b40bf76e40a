defmodule NativeGossip.Test.Requirement do
  @moduledoc """
  What some tests need of the machine. Each function returns nil, or why the need is not met:

      @moduletag skip: Requirement.netns()
  """

  @doc "Linux, with all of `/proc`, and a loopback that has a broadcast address."
  @spec linux :: String.t() | nil
  def linux, do: unless(File.dir?("/proc/sys/net"), do: "these tests need Linux")

  @doc "A Unix shell, with which the helpers start other VMs."
  @spec unix :: String.t() | nil
  def unix, do: unless(match?({:unix, _}, :os.type()), do: "these tests need a Unix shell")

  @doc """
  Network namespaces, by actually making one: root in a container may still not be allowed to.
  """
  @spec netns :: String.t() | nil
  def netns do
    unmet("network namespaces need Linux and root", ~w(nsenter ip bridge ss tc nft), ["true"])
  end

  @doc "A packet filter, tried in a namespace of its own."
  @spec refusing_filter :: String.t() | nil
  def refusing_filter do
    chain = "add chain inet t c { type filter hook input priority 0; }"
    rule = "add table inet t; #{chain}; add rule inet t c tcp flags syn reject with tcp reset"
    unmet("refusing connections needs nft and its reject", ["nft"], ["nft", rule])
  end

  @doc "iptables, tried in a namespace of its own."
  @spec iptables :: String.t() | nil
  def iptables do
    command = ~w(iptables -A INPUT -m addrtype --src-type LOCAL -j ACCEPT)
    unmet("the rules for iptables need that program", ~w(iptables ip6tables), command)
  end

  @doc """
  A bridge that says which groups its ports have joined; an emulated processor may not let it.
  """
  @spec bridge_groups :: String.t() | nil
  def bridge_groups do
    # Some kernels answer only where there is a bridge.
    command = ["sh", "-c", "ip link add br0 type bridge && bridge mdb show"]
    unmet("forgetting a membership needs a bridge that tells its groups", ~w(ip bridge), command)
  end

  @doc "Permission to run a command as another user."
  @spec other_user :: String.t() | nil
  def other_user do
    command = ~w(setpriv --reuid 1 --regid 1 --clear-groups true)
    unmet("acting as another user needs Linux and root", ~w(setpriv runuser), command)
  end

  @doc "An Erlang that uses glibc."
  @spec glibc :: String.t() | nil
  def glibc do
    unless "#{:erlang.system_info(:system_architecture)}" =~ "linux-gnu",
      do: "this test needs glibc"
  end

  @doc "A kernel that can cap the pause between TCP's retransmissions."
  @spec retry_cap :: String.t() | nil
  def retry_cap do
    unless File.exists?("/proc/sys/net/ipv4/tcp_rto_max_ms"), do: "the cap needs Linux 6.15"
  end

  @doc "A library that sets the clock of one program."
  @spec faketime :: String.t() | nil
  def faketime do
    unless NativeGossip.Test.Clock.library(),
      do: "wrong clocks need Debian's faketime: bin/setup installs it"
  end

  # Many test files ask, so each need is only tried once.
  defp unmet(need, programs, command) do
    with :untried <- :persistent_term.get({__MODULE__, need}, :untried) do
      tap(
        try_in_namespace(need, programs, command),
        &:persistent_term.put({__MODULE__, need}, &1)
      )
    end
  end

  defp try_in_namespace(need, programs, command) do
    with [] <- Enum.filter(["unshare" | programs], &(System.find_executable(&1) == nil)),
         {_, 0} <- System.cmd("unshare", ["--net" | command], stderr_to_stdout: true) do
      nil
    else
      [_ | _] = missing -> "#{need}. Not in PATH: #{Enum.join(missing, ", ")}"
      {answer, _status} -> "#{need} (#{String.trim(answer)})"
    end
  end

  @doc """
  The socket code for Linux, which learns of routes, interfaces and unreachable hosts from the
  kernel.
  """
  @spec linux_sockets :: String.t() | nil
  def linux_sockets do
    portable? = System.get_env("NATIVE_GOSSIP_FEATURES", "") =~ "portable"
    if portable? or :os.type() != {:unix, :linux}, do: "these tests need the sockets for Linux"
  end

  @doc "Sockets that only hear the groups that they have joined themselves."
  @spec groups_apart :: String.t() | nil
  def groups_apart, do: linux_sockets() || unmet_by_emulator()

  defp unmet_by_emulator do
    {:ok, socket} = :socket.open(:inet, :dgram, :udp)
    set = :socket.setopt(socket, {:ip, :multicast_all}, false)
    :ok = :socket.close(socket)
    if set == {:error, :enoprotoopt}, do: "the sockets of an emulator hear all groups of the host"
  end
end
