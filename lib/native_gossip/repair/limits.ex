defmodule NativeGossip.Repair.Limits do
  @moduledoc false
  # Which repairs don't run in this VM, and why. A *limit* keeps a repair that is wanted from
  # running, wholly or in part.

  alias NativeGossip.Options.Schema
  alias NativeGossip.Otp.Global
  alias NativeGossip.Otp.Global.Restart
  alias NativeGossip.Repair.GlobalGuard
  alias NativeGossip.Topology.{Directory, Distribution, Entry}
  alias NativeGossip.Util.Deadline

  # In ms. A busy `global` must not hold up the status.
  @answer_ms 500

  @table [
    application_stopped:
      "global is off, and some causes go unnamed: the application :native_gossip isn't running",
    no_names: "global is off: this node has connect_all false or global groups",
    stopping: "global is off: this node is shutting down",
    unknown_otp:
      "global is off: this version of native_gossip can't read the state of this OTP's global",
    no_tcp_info:
      "sockets aren't retuned or aborted: this system doesn't show their progress, as Linux does",
    old_kernel: "sockets don't retry sooner after an outage: that needs Linux 6.15",
    tcp_tuned:
      "sockets don't retry sooner after an outage: this host has its own tcp_retries2 or " <>
        "tcp_rto_max_ms"
  ]

  @type t ::
          :application_stopped
          | :no_names
          | :stopping
          | :unknown_otp
          | :no_tcp_info
          | :old_kernel
          | :tcp_tuned

  @doc "The repairs that don't run at all, and the limits that apply."
  @spec current() :: {off :: [Schema.repair()], [t]}
  def current do
    unwanted = Enum.filter(Schema.repairs(), &(Directory.repairing(&1) == []))
    of_global = if :global in unwanted, do: [], else: of_global()
    of_sockets = Enum.flat_map(Directory.repairing(:sockets), &Entry.note(&1, :socket_limits))
    off = if of_global == [], do: unwanted, else: [:global | unwanted]
    {off, of_global ++ Enum.uniq(of_sockets)}
  end

  defp of_global do
    with {:error, _busy} <- Deadline.within(@answer_ms, &ask_global/0), do: []
  end

  defp ask_global do
    cond do
      not GlobalGuard.running?() -> [:application_stopped]
      not Global.takes_part?(node()) -> [:no_names]
      Global.view(node()) != nil and Restart.knows_tables?() -> []
      # `global` turns `connect_all` off by itself when the VM begins to stop.
      Distribution.stopping?() -> [:stopping]
      true -> [:unknown_otp]
    end
  end

  @doc """
  The sentence that describes a limit in the status. There is a fallback for unknown limits,
  because the status may come from a node with a newer version.
  """
  @spec sentence(t | atom) :: String.t()
  def sentence(limit), do: Keyword.get(@table, limit, "limited by #{limit}")
end
