defmodule NativeGossip.Test.AllClear do
  @moduledoc """
  Asks every tool for its verdict on a healthy cluster: the status, the doctor, the map and
  `check!/2` on each node, and a doctor in a VM of its own on the first node's host.
  """

  alias NativeGossip.{Doctor, Finding}
  alias NativeGossip.Dev.{Await, Beam}
  alias NativeGossip.Options.Redacted
  alias NativeGossip.Topology.Directory

  @typedoc "The code of a failed `check!/2` is `:check!`."
  @type alarm :: {code :: atom, tool_and_sentence :: String.t()}

  # In ms. A node may be connected a moment before it is heard, and a busy machine can make a
  # doctor miss a heartbeat. So the tools are asked again, but not until a warning has expired by
  # itself.
  @patience 25_000

  @doc """
  Fails with the tool and the sentence of each alarm, and otherwise returns the nodes. Those that
  run no topology of ours aren't asked.

  `predicted` has the codes of the alarms that the manual tells users to expect, by its page.
  """
  @spec assert!([Beam.t()], predicted :: %{Path.t() => [atom]}) :: [Beam.t()]
  def assert!(beams, predicted \\ %{}) do
    allowed = Enum.flat_map(predicted, &in_manual!/1)
    [first | _] = ours = Enum.filter(beams, &(Beam.call(&1, NativeGossip, :topologies, []) != []))
    nsenter = System.find_executable("nsenter")
    enter = [nsenter, "--net=/proc/#{first.os_pid}/ns/net", "--"]
    outside = Beam.start_link(enter: enter, epmd_port: 4369, applications: [])
    configs = Beam.call(first, __MODULE__, :configs, [])
    runs = Enum.map(configs, &doctor_options(&1, beams -- ours))

    unexpected = fn ->
      for {code, text} <- alarms(ours, outside, runs), code not in allowed, do: text
    end

    Await.until("every tool gives the all-clear", unexpected, &(&1 == []), within: @patience)
    Beam.stop(outside)
    beams
  end

  defp in_manual!({page, codes}) do
    case Enum.reject(codes, &(File.read!(page) =~ ~r/`\[?#{&1}[\]`\/]/)) do
      [] -> codes
      missing -> raise "#{page} doesn't predict #{inspect(missing)}"
    end
  end

  # One interval is enough to hear our nodes. A stock node may be silent for 5 s whatever the
  # config says, so beside one the doctor listens for its default time.
  defp doctor_options(config, [] = _other_nodes),
    do: [config: config, seconds: ceil(Keyword.get(config, :heartbeat_interval, 5_000) / 1_000)]

  defp doctor_options(config, _other_nodes), do: [config: config]

  # The nodes are asked last, when they have had time to hear their neighbours.
  defp alarms(beams, outside, runs) do
    of_outside = Beam.call(outside, __MODULE__, :ask_doctors, [runs])
    of_outside ++ Enum.concat(Beam.call_all(beams, __MODULE__, :ask_node, []))
  end

  @doc false
  @spec configs() :: [keyword]
  def configs do
    for entry <- Directory.all(), uniq: true do
      {_supervisor, %{start: {_module, _function, [[state]]}}} = Directory.child(entry)
      Redacted.reveal(state.config)
    end
  end

  @doc false
  @spec ask_doctors([keyword]) :: [alarm]
  def ask_doctors(runs),
    do: concurrently(runs, &describe(Doctor.run(&1).findings, "the doctor outside"))

  @doc false
  @spec ask_node() :: [alarm]
  def ask_node, do: concurrently(NativeGossip.topologies(), &ask_topology/1) ++ check()

  # Any finding fails a doctor's report, even an info.
  defp ask_topology({name, pid}) do
    where = "of #{inspect(name)} on #{node()}"

    describe(Doctor.run(topology: pid, seconds: 1).findings, "the doctor #{where}") ++
      describe(warnings(NativeGossip.status(pid)), "the status #{where}") ++
      describe(warnings(NativeGossip.map(name)), "the map #{where}")
  end

  defp check do
    :ok = NativeGossip.check!(:native_gossip, timeout: 0)
    []
  rescue
    error in RuntimeError -> [check!: "check!/2 on #{node()}: #{error.message}"]
  end

  defp warnings(view), do: Enum.filter(view.findings, &(&1.level == :warning))

  defp describe(findings, tool),
    do: Enum.map(findings, &{&1.code, "#{tool}: #{Finding.sentence(&1)}"})

  defp concurrently(items, ask) do
    tasks = for item <- items, do: Task.async(fn -> ask.(item) end)
    tasks |> Task.await_many(:infinity) |> Enum.concat()
  end
end
