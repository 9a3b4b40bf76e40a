defmodule NativeGossip.Doctor do
  @moduledoc """
  Finds out why nodes don't meet, as far as one host can see.

      NativeGossip.Doctor.run(topology: :lan)

  The doctor listens for a few seconds, probes up to 16 of the nodes it heard
  (`NativeGossip.Probe`), and returns a `NativeGossip.Doctor.Report`. It sends no heartbeats and
  connects no nodes.

  It sees the most in a node's remote shell, where it uses the running topology. Elsewhere, as in
  `mix native_gossip.doctor`, it joins the group itself. It then can't check the cookie, doesn't
  know the nodes' VM flags, and doesn't hear heartbeats that are sent to seeds or by
  `broadcast_fallback`.
  """

  alias NativeGossip.Doctor.{Examination, Plan, Report}

  @type option ::
          {:topology, atom | pid}
          | {:child, keyword}
          | {:config, keyword}
          | {:seconds, pos_integer | nil}
          | {:probe, boolean}
          | {:to, String.t() | nil}
          | {:answer, boolean}
          | {:progress, (String.t() -> term)}

  @doc """
  Examines a topology. Probes of hosts that don't answer can add half a minute.

  ## Options

    * `:topology`: the name of a topology that is running or is in `config :libcluster`, or a pid
      from `NativeGossip.topologies/0`. Only needed if there are several.
    * `:child`: the options of a child `NativeGossip` that doesn't run in this VM.
    * `:config`: options of `NativeGossip.Strategy` that override the topology's.
    * `:seconds`: how long to listen, up to 3,600. Defaults to one heartbeat interval, between 6
      and 60 seconds.
    * `:probe`: whether to probe nodes. Defaults to `true`.
    * `:to`: tests unicast and multicast to this host, where another doctor runs with
      `answer: true`.
    * `:answer`: answers such tests, by default for 60 seconds. Meanwhile, nodes on this host may
      miss unicast heartbeats. If the doctor's own node misses some, the report shows that
      node's state from before the test.
    * `:progress`: a function that is called with a line before each step.

  Raises `ArgumentError` if an option is invalid or the topology is unknown, and `RuntimeError` if
  the VM has no file descriptors left.

  ## Examples

      report = NativeGossip.Doctor.run(topology: :lan, seconds: 10)
      IO.puts(report)

      Enum.map(report.findings, & &1.code)
      #=> [:epmd_refused]

  """
  @spec run([option]) :: Report.t()
  def run(options \\ []) do
    options |> Plan.new!(NativeGossip.Strategy) |> Examination.run() |> Report.new()
  end
end
