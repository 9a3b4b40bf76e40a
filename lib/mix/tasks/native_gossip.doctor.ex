defmodule Mix.Tasks.NativeGossip.Doctor do
  @shortdoc "Finds out why nodes don't meet"
  @moduledoc """
  Runs `NativeGossip.Doctor` on this host, next to any running nodes and without starting your
  application.

      $ mix native_gossip.doctor \\
          --child 'cluster: "my_app", secret: System.get_env("GOSSIP_SECRET")'
      $ mix native_gossip.doctor --topology lan --seconds 20

  | flag | meaning |
  |---|---|
  | `--child OPTIONS` | the options of the child `NativeGossip`, as they stand in your code |
  | `--topology NAME` | a topology in `config :libcluster`; only needed if there are several |
  | `--port`, `--multicast-addr`, `--if-addr`, `--broadcast-only`, `--cluster` | override the topology's options |
  | `--multicast-if`, `--allow` | the same; may be repeated |
  | `--secret` | the same; other users can see it in the process list |
  | `--seconds N` | how long to listen (default: 6) |
  | `--no-probe` | don't probe nodes |
  | `--to HOST` | test unicast and multicast to a host that runs `--answer` |
  | `--answer` | answer such tests for a minute |
  | `--json` | print JSON instead of text |

  Exits with status 1 if there are findings. With seeds or `broadcast_fallback`, which the child
  has, it exits with 2 if it hears no other host, because only a node can test such a cluster. In
  a release, call `NativeGossip.Doctor.run/1` instead.
  """
  use Mix.Task

  alias NativeGossip.Doctor
  alias NativeGossip.Doctor.Report
  alias NativeGossip.Options.Arguments

  @options [seconds: :integer, probe: :boolean, to: :string, answer: :boolean]

  @config [
    port: :integer,
    multicast_addr: :string,
    multicast_if: :keep,
    if_addr: :string,
    broadcast_only: :boolean,
    secret: :string,
    cluster: :string,
    allow: :keep
  ]

  # The switches are persisted so that surface_test.exs can read them.
  Module.register_attribute(__MODULE__, :switches, persist: true)
  @switches [child: :string, topology: :string, json: :boolean] ++ @options ++ @config

  @impl true
  def run(arguments) do
    flags = Arguments.parse!(arguments, @switches)
    load_config()
    report = Doctor.run(doctor_options(flags))
    IO.puts(format(report, flags))

    case Report.verdict(report) do
      :ok -> :ok
      :faulty -> exit({:shutdown, 1})
      :untested -> exit({:shutdown, 2})
    end
  rescue
    error in ArgumentError -> Mix.raise("#{error.message}. See mix help native_gossip.doctor")
    error in RuntimeError -> Mix.raise(error.message)
  end

  defp format(report, flags) do
    if flags[:json], do: Report.json(report), else: Report.text(report, IO.ANSI.enabled?())
  end

  # This includes config/runtime.exs, which usually reads the secret from the environment.
  defp load_config do
    Mix.Task.run("app.config")
  rescue
    error ->
      Mix.raise(
        "can't load this project's config: #{Exception.message(error)}. " <>
          "The doctor needs the same environment variables as a node"
      )
  end

  defp doctor_options(flags) do
    given =
      Enum.flat_map(flags, fn
        {:topology, name} -> [topology: Arguments.atom!(name, "--topology")]
        {:child, code} -> [child: child(code)]
        {name, _value} = flag -> if Keyword.has_key?(@options, name), do: [flag], else: []
      end)

    given ++ config_option(flags) ++ progress_option(flags)
  end

  # Accepts the bare options, a list of them, or the whole `{NativeGossip, options}`.
  defp child(code) do
    case without_stderr(fn -> Code.eval_string("[#{code}]") end) do
      {[{NativeGossip, options}], _binding} -> options
      {[options], _binding} when is_list(options) -> options
      {options, _binding} -> options
    end
  rescue
    # The exception's message may quote a secret, so only its type is shown.
    error ->
      raise ArgumentError,
            "--child isn't Elixir code that runs here (#{inspect(error.__struct__)}). " <>
              "Put it in single quotes, and set the variables that it reads"
  end

  # The compiler prints its errors and warnings, which quote the code and so the secret.
  defp without_stderr(function) do
    stderr = Process.whereis(:standard_error)

    {:ok, result} =
      StringIO.open("", fn sink ->
        replace_stderr(sink)

        try do
          function.()
        after
          replace_stderr(stderr)
        end
      end)

    result
  end

  defp replace_stderr(device) do
    Process.unregister(:standard_error)
    Process.register(device, :standard_error)
  end

  defp config_option(flags) do
    config =
      for {name, type} <- @config,
          Keyword.has_key?(flags, name) do
        {name, value(flags, name, type)}
      end

    if config == [], do: [], else: [config: config]
  end

  defp value(flags, name, :keep), do: Keyword.get_values(flags, name)
  defp value(flags, name, _type), do: flags[name]

  defp progress_option(flags) do
    if IO.ANSI.enabled?() and flags[:json] != true do
      [progress: &IO.puts(:stderr, IO.ANSI.format([:faint, &1]))]
    else
      []
    end
  end
end
