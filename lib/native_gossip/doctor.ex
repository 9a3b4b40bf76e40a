defmodule NativeGossip.Doctor do
  @moduledoc """
  Finds out why nodes don't meet, as far as one host can see.

      NativeGossip.Doctor.run(topology: :lan)

  The doctor listens for a few seconds, probes up to 16 of the nodes it heard (`NativeGossip.Probe`), and returns a
  `NativeGossip.Doctor.Report`. It sends no heartbeats and connects no nodes.

  It sees the most in a node's remote shell, where it uses the running topology. Elsewhere, as in
  `mix native_gossip.doctor`, it joins the group itself. It then can't check the cookie, doesn't know the nodes' VM flags,
  and doesn't hear heartbeats that are sent to seeds or by `broadcast_fallback`.
  """

  alias Cluster.Strategy.State
  alias NativeGossip.Options
  alias NativeGossip.Doctor.{Examination, Report}
  alias NativeGossip.Options.{Arguments, Child}
  alias NativeGossip.Output.Words
  alias NativeGossip.Topology.Directory

  @type option ::
          {:topology, atom}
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

    * `:topology`: a topology that is running or is in `config :libcluster`. Only needed if there are several.
    * `:child`: the options of a child `NativeGossip` that doesn't run in this VM.
    * `:config`: options of `NativeGossip.Strategy` that override the topology's.
    * `:seconds`: how long to listen, up to 3,600. Defaults to one heartbeat interval, between 6 and 60 seconds.
    * `:probe`: whether to probe nodes. Defaults to `true`.
    * `:to`: tests unicast and multicast to this host, where another doctor runs with `answer: true`.
    * `:answer`: answers such tests, by default for 60 seconds. Meanwhile, nodes on this host may miss unicast heartbeats.
    * `:progress`: a function that is called with a line before each step.

  Raises `ArgumentError` if an option is invalid or the topology is unknown, and `RuntimeError` if the VM has no file
  descriptors left.
  """
  @spec run([option]) :: Report.t()
  def run(options \\ []) do
    {%{config: overrides, child: child}, request} =
      Map.split(validate!(options), [:config, :child])

    {topology, config, running} = choose(request.topology, topologies(child))
    request = Map.put(request, :guessed?, topology == :no_topology and options[:config] == nil)
    merged = if Keyword.keyword?(config), do: Keyword.merge(config, overrides), else: config
    options = Options.validate!(merged, topology)

    # With other options, the doctor would hear other nodes than the running topology does.
    running = if running && options == Options.validate!(config, topology), do: running
    seconds = request.seconds || default_seconds(options, request.answer)
    warnings = Options.Rules.warnings(options, merged)
    chosen = %{topology: topology, running: running, seconds: seconds, warnings: warnings}
    options |> Examination.run(Map.merge(request, chosen)) |> Report.new()
  end

  defp validate!(options) do
    schema = [
      topology: {nil, "the name of a topology", &is_atom/1},
      child: {nil, "a keyword list", &(&1 == nil or Keyword.keyword?(&1))},
      config: {[], "a keyword list", &Keyword.keyword?/1},
      seconds: {nil, "an integer from 1 to 3600", &(&1 == nil or &1 in 1..3_600)},
      probe: {true, "true or false", &is_boolean/1},
      to: {nil, "a host, as a string", &(&1 == nil or (is_binary(&1) and String.valid?(&1)))},
      answer: {false, "true or false", &is_boolean/1},
      progress: {&Function.identity/1, "a function with one argument", &is_function(&1, 1)}
    ]

    Arguments.validate!(options, schema, "the doctor")
  end

  defp default_seconds(_options, true = _answer), do: 60

  defp default_seconds(options, false),
    do: (div(options.heartbeat_interval, 1_000) + 1) |> max(6) |> min(60)

  # Many applications pass their topologies to Cluster.Supervisor in code rather than in the config.
  defp topologies(nil) do
    running =
      for entry <- Directory.all(),
          {_, %{start: {_, _, [[%State{config: config}]]}}} <- [Directory.child(entry)],
          do: {entry.topology, config, entry}

    configured =
      for {name, spec} <- Application.get_env(:libcluster, :topologies) || [],
          spec[:strategy] == NativeGossip.Strategy,
          do: {name, spec[:config] || [], nil}

    Enum.uniq_by(running ++ configured, &elem(&1, 0))
  end

  defp topologies(child) do
    {topology, spec} = Child.topology(child)
    [{topology, spec[:config], nil}]
  end

  defp choose(nil, []), do: {:no_topology, [], nil}
  defp choose(nil, [only]), do: only

  defp choose(name, topologies) do
    with nil <- List.keyfind(topologies, name, 0) do
      problem = if name, do: "unknown topology #{inspect(name)}", else: "choose a topology"
      known = Words.list(topologies, &inspect(elem(&1, 0)))
      raise ArgumentError, "#{problem}. Running or configured: #{known}"
    end
  end
end
