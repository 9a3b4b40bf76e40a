defmodule NativeGossip.Util.Crash do
  @moduledoc false
  # Describes errors without the arguments in their stack traces, which may contain a secret.

  # In characters. A message may quote a large term, and a log line would then lose the trace.
  @longest_message 200

  @doc "The message and the stack trace, so that a bug report can say where it came from."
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

  @doc "Why a process has exited, without its stack trace."
  @spec exit_message(reason :: term) :: String.t()
  def exit_message({:EXIT, reason}), do: exit_message(reason)
  def exit_message({:undef, stack}), do: Exception.format_banner(:error, :undef, stack)

  def exit_message({reason, stack}) when is_list(stack),
    do: Exception.message(Exception.normalize(:error, reason))

  def exit_message(reason), do: Exception.format_exit(reason)

  @doc "The first atoms of a reason. Its other values may be TLS options, or the cookie."
  @spec atoms_only(reason :: term) :: atom | String.t()
  def atoms_only(reason) when is_atom(reason), do: reason
  def atoms_only(reason), do: reason |> atoms() |> Enum.take(8) |> Enum.join(" ")

  defp atoms(atom) when is_atom(atom), do: [atom]
  defp atoms({module, function, arguments, _at}) when is_list(arguments), do: [module, function]
  defp atoms(tuple) when is_tuple(tuple), do: atoms(Tuple.to_list(tuple))
  defp atoms([first | rest]), do: atoms(first) ++ atoms(rest)
  defp atoms(_value), do: []
end
