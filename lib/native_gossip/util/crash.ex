defmodule NativeGossip.Util.Crash do
  @moduledoc false
  # Formats an exception that was caught, so that a bug report can say where it came from.

  # In characters. A message may quote a large term, and a log line would then lose the trace.
  @longest_message 200

  @doc "The message and the stack trace. The trace has no arguments, which may contain a secret."
  @spec format(:error | :exit | :throw, reason :: term, Exception.stacktrace()) :: String.t()
  def format(kind, reason, stack) do
    frames = Enum.map(stack, &without_arguments/1)
    message = String.slice(Exception.format_banner(kind, reason, stack), 0, @longest_message)
    message <> "\n" <> Exception.format_stacktrace(frames)
  end

  defp without_arguments({module, function, arguments, location}) when is_list(arguments),
    do: {module, function, length(arguments), location}

  defp without_arguments({function, arguments, location}) when is_list(arguments),
    do: {function, length(arguments), location}

  defp without_arguments(frame), do: frame
end
