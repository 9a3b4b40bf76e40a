defmodule NativeGossip.Dev.Await do
  @moduledoc """
  Waits for a condition that no message announces.

  Such conditions are in other operating system processes (a node's `Node.list/0`, the descriptors
  in `/proc`), so they are polled. If a condition doesn't come true, the exception has the last
  value seen.
  """

  alias NativeGossip.Dev.Patience

  defmodule TimeoutError do
    defexception [:message]
  end

  # Only a test that fails waits this long.
  @deadline_ms 60_000

  # A poll costs the CPU time that others wait for, so a long wait has long pauses: a tenth of the
  # time that has passed.
  @pauses_ms 10..250

  @doc """
  Calls `probe` until `accept?` is true of what it returns; returns that value.

  Options: `:within`, the deadline in milliseconds (#{@deadline_ms}) multiplied by `PATIENCE`.
  """
  @spec until(String.t(), (... -> value), (value -> as_boolean(term)), keyword) :: value
        when value: term
  def until(what, probe, accept?, options \\ []) do
    within = options |> Keyword.get(:within, @deadline_ms) |> Patience.ms()
    poll(what, probe, accept?, within, now())
  end

  defp poll(what, probe, accept?, within, started) do
    seen = probe.()
    passed = now() - started

    cond do
      accept?.(seen) ->
        seen

      passed >= within ->
        raise TimeoutError,
              "waited #{passed} ms until #{what}, and it did not; last seen:\n" <>
                inspect(seen, pretty: true, limit: 200, printable_limit: 4000)

      true ->
        passed |> div(10) |> max(@pauses_ms.first) |> min(@pauses_ms.last) |> Process.sleep()
        poll(what, probe, accept?, within, started)
    end
  end

  defp now, do: System.monotonic_time(:millisecond)
end
