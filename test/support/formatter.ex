defmodule NativeGossip.Test.Formatter do
  @moduledoc """
  ExUnit's own formatter, and a line for each reason why tests didn't run.

  With `FAIL_ON_SKIP=true`, a skipped test fails the run. The exception is one that needs the real libcluster, which is only
  missing where Hex is.
  """
  use GenServer

  alias ExUnit.CLIFormatter
  alias NativeGossip.Test.Requirement

  @impl true
  def init(options) do
    {:ok, cli} = CLIFormatter.init(options)
    {:ok, %{cli: cli, inner_loop?: :slow in options[:exclude], excluded: 0, skipped: []}}
  end

  @impl true
  def handle_cast(event, state) do
    {:noreply, cli} = CLIFormatter.handle_cast(event, state.cli)
    {:noreply, note(event, %{state | cli: cli})}
  end

  defp note({:test_finished, %{state: {:excluded, _filter}}}, state) do
    %{state | excluded: state.excluded + 1}
  end

  defp note({:test_finished, %{state: {:skipped, reason}}}, state) do
    %{state | skipped: [reason | state.skipped]}
  end

  defp note({:suite_finished, _times}, state) do
    if state.inner_loop? and state.excluded > 0 do
      IO.puts("Left out: tests that are slow or need Linux. Run bin/test, or mix test FILE.")
    end

    for {reason, count} <- Enum.frequencies(state.skipped) do
      IO.puts("Skipped #{count}: #{reason}.")
    end

    missed? = Enum.any?(state.skipped, &(&1 != Requirement.real_libcluster()))
    if missed? and System.get_env("FAIL_ON_SKIP") == "true", do: fail()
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
