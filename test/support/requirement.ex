defmodule NativeGossip.Test.Requirement do
  @moduledoc """
  What some tests need of the machine. Each function returns nil, or why the need is not met:

      @moduletag skip: Requirement.netns()
  """

  @doc "Network namespaces, by actually making one: root in a container may still not be allowed to."
  @spec netns :: String.t() | nil
  def netns, do: unmet("network namespaces need root", ~w(nsenter ip bridge), ["true"])

  @doc "A packet filter, tried in a namespace of its own."
  @spec refusing_filter :: String.t() | nil
  def refusing_filter do
    chain = "add chain inet t c { type filter hook input priority 0; }"
    rule = "add table inet t; #{chain}; add rule inet t c tcp flags syn reject with tcp reset"
    unmet("refusing connections needs nft and its reject", ["nft"], ["nft", rule])
  end

  @doc "A bridge that says which groups its ports have joined; an emulated processor may not let it."
  @spec bridge_groups :: String.t() | nil
  def bridge_groups do
    # Some kernels answer only where there is a bridge.
    command = ["sh", "-c", "ip link add br0 type bridge && bridge mdb show"]
    unmet("forgetting a membership needs a bridge that tells its groups", ~w(ip bridge), command)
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

  defp unmet(need, programs, command) do
    with [] <- Enum.filter(["unshare" | programs], &(System.find_executable(&1) == nil)),
         {_, 0} <- System.cmd("unshare", ["--net" | command], stderr_to_stdout: true) do
      nil
    else
      [_ | _] = missing -> "#{need}, but #{Enum.join(missing, ", ")} is missing in PATH"
      {answer, _status} -> "#{need}: #{String.trim(answer)}"
    end
  end

  @doc "Sockets that hear only what they joined themselves."
  @spec groups_apart :: String.t() | nil
  def groups_apart do
    hear = "hear, on Linux, what other sockets of the host have joined, too"
    unmet_by_portable(hear) || unmet_by_emulator(hear)
  end

  @doc "Sockets that are told which hosts cannot be reached."
  @spec losses_told :: String.t() | nil
  def losses_told, do: unmet_by_portable("are not told which seeds cannot be reached")

  defp unmet_by_portable(what) do
    if System.get_env("NATIVE_GOSSIP_FEATURES", "") =~ "portable",
      do: "the portable sockets #{what}"
  end

  defp unmet_by_emulator(what) do
    {:ok, socket} = :socket.open(:inet, :dgram, :udp)
    set = :socket.setopt(socket, {:ip, :multicast_all}, false)
    :ok = :socket.close(socket)
    if set == {:error, :enoprotoopt}, do: "the sockets of an emulated processor #{what}"
  end

  @doc "The real libcluster, for its stock strategy; the stand-in has none."
  @spec real_libcluster :: String.t() | nil
  def real_libcluster do
    unless Code.ensure_loaded?(Cluster.Strategy.Gossip) do
      "the stock strategy is in the real libcluster only: set LIBCLUSTER_PATH to a folder with it"
    end
  end
end
