defmodule NativeGossip.Test.Formatter do
  @moduledoc """
  ExUnit's own formatter, with three additions: the oldest running test whenever the output
  stalls, a line for each reason why tests didn't run, and a command for each failed test.

  If `TEST_SUMMARY` names a file, the summary is appended to it, so that `bin/test` can print it
  when all tests have ended.

  With `FAIL_ON_SKIP=true`, a skipped test fails the run.
  """
  use GenServer

  alias ExUnit.CLIFormatter

  @longest_silence_ms 60_000

  @impl true
  def init(options) do
    {:ok, cli} = CLIFormatter.init(options)

    state = %{
      cli: cli,
      seed: options[:seed],
      inner_loop?: :slow in options[:exclude],
      running: %{},
      excluded: 0,
      skipped: [],
      failed: []
    }

    {:ok, state}
  end

  @impl true
  def handle_cast(event, state) do
    if match?({:suite_finished, _times}, event), do: redirect(System.get_env("TEST_SUMMARY"))
    {:noreply, cli} = CLIFormatter.handle_cast(event, state.cli)
    state = note(event, %{state | cli: cli, running: track(event, state.running)})
    {:noreply, state, @longest_silence_ms}
  end

  @impl true
  def handle_info(:timeout, state) do
    oldest = state.running |> Map.values() |> Enum.sort() |> Enum.take(1)
    IO.write(for {_since, place} <- oldest, do: "(waiting for #{Path.basename(place)})")
    {:noreply, state, @longest_silence_ms}
  end

  defp redirect(nil), do: true
  defp redirect(file), do: Process.group_leader(self(), File.open!(file, [:append, :utf8]))

  defp track({:module_started, module}, running),
    do: Map.put(running, module.name, started(module))

  defp track({:test_started, test}, running), do: Map.put(running, test.module, started(test))
  defp track({:module_finished, module}, running), do: Map.delete(running, module.name)
  defp track(_event, running), do: running

  defp started(test_or_module), do: {System.monotonic_time(), place(test_or_module)}

  defp place(%ExUnit.TestModule{file: file}), do: Path.relative_to_cwd(file)
  defp place(%ExUnit.Test{tags: tags}), do: "#{Path.relative_to_cwd(tags.file)}:#{tags.line}"

  # A module fails in its `setup_all`.
  defp note({event, %{state: {:failed, _failures}} = test_or_module}, state)
       when event in [:test_finished, :module_finished] do
    %{state | failed: [place(test_or_module) | state.failed]}
  end

  defp note({:test_finished, %{state: {:excluded, _filter}}}, state) do
    %{state | excluded: state.excluded + 1}
  end

  defp note({:test_finished, %{state: {:skipped, reason}}}, state) do
    %{state | skipped: [reason | state.skipped]}
  end

  defp note({:suite_finished, _times}, state) do
    if state.inner_loop? and state.excluded > 0 do
      IO.puts(
        "Left out: #{state.excluded} tests that are slow or need Linux, such as releases " <>
          "and most clusters."
      )

      IO.puts("Run them with bin/test --all, or some with bin/test FILE.")
    end

    for {reason, count} <- Enum.frequencies(state.skipped) do
      IO.puts("Skipped #{count}: #{reason}.")
    end

    for place <- state.failed |> Enum.uniq() |> Enum.sort() do
      IO.puts("Failed: bin/test #{place} --seed #{state.seed}")
    end

    if state.skipped != [] and System.get_env("FAIL_ON_SKIP") == "true", do: fail()
    state
  end

  defp note(_event, state), do: state

  defp fail do
    IO.puts("This run fails, because it has to run all tests (FAIL_ON_SKIP).")
    System.at_exit(&exit_with_failure/1)
  end

  @spec exit_with_failure(non_neg_integer) :: no_return
  defp exit_with_failure(_status), do: exit({:shutdown, 1})
end
