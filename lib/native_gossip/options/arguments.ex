defmodule NativeGossip.Options.Arguments do
  @moduledoc false
  # Validates the options of public functions and the flags of Mix tasks.

  alias NativeGossip.Options.{Redacted, Size, Type}

  @typedoc """
  Each option's default, what an error says is expected, and its check. If that is a type, the
  value may also be text, as from an environment variable.
  """
  @type schema :: [{atom, spec}]
  @type spec :: {default :: term, expected :: String.t(), Type.t() | (term -> boolean)}

  # The timeouts that `receive` accepts.
  @timeouts 0..4_294_967_295

  @spec topology() :: spec
  def topology, do: {nil, "the name or the pid of a topology", &(is_atom(&1) or is_pid(&1))}

  @spec timeout(default :: non_neg_integer) :: spec
  def timeout(default),
    do: {default, "0 to #{@timeouts.last} milliseconds", {:integer, @timeouts}}

  @doc "Returns the options with their defaults. An option whose default isn't valid is required."
  @spec validate!(term, schema, caller :: String.t()) :: map
  def validate!(options, schema, caller) do
    keyword!(options, caller)
    check_keys!(Keyword.keys(options), Keyword.keys(schema), caller)
    Map.new(schema, fn {name, spec} -> {name, value!(options, name, spec, caller)} end)
  end

  @doc "Raises unless the options are a keyword list of a sensible length."
  @spec keyword!(term, caller :: String.t()) :: :ok
  def keyword!(options, caller) do
    case Size.not_options(options) do
      nil -> :ok
      got -> raise ArgumentError, "options of #{caller}: expected a keyword list, got: #{got}"
    end
  end

  defp check_keys!(keys, known, caller) do
    case Enum.reject(keys, &(&1 in known)) do
      [] ->
        :ok

      [unknown | _more] ->
        expected = Enum.map_join(known, ", ", &inspect/1)

        raise ArgumentError,
              "options of #{caller}: expected #{expected}, got: #{inspect(unknown)}"
    end
  end

  defp value!(options, name, {default, expected, check}, caller) do
    given = Keyword.get(options, name, default)

    case check(check, given) do
      {:ok, value} ->
        value

      _invalid ->
        raise ArgumentError,
              "option :#{name} of #{caller}: expected #{expected}, got: #{shown(name, given)}"
    end
  end

  defp check(valid?, given) when is_function(valid?), do: valid?.(given) && {:ok, given}
  defp check(type, given), do: Type.parse(type, Type.clean(type, given))

  # These may contain a secret.
  defp shown(name, value) when name in [:config, :child], do: Size.not_options(value)
  defp shown(_name, value), do: Redacted.show(value)

  @doc """
  Parses a command line, and raises if it is invalid. The value after an unknown flag is parsed as
  a stray argument, and may be a secret. So the error names the unknown flag rather than that
  argument.
  """
  @spec parse!([String.t()], switches :: keyword) :: keyword
  def parse!(arguments, switches) do
    case OptionParser.parse(arguments, strict: switches) do
      {flags, [], []} -> flags
      {_, _, [{flag, nil} | _]} -> raise ArgumentError, "#{flag} is unknown or needs a value"
      {_, _, [{flag, value} | _]} -> raise ArgumentError, "invalid value for #{flag}: #{value}"
      {flags, [argument | _], _} -> raise ArgumentError, unexpected(argument, flags)
    end
  end

  @doc "The atom for the value of a flag. Raises if that is too long for one."
  @spec atom!(String.t(), flag :: String.t()) :: atom
  def atom!(text, _flag) when byte_size(text) <= 255, do: String.to_atom(text)

  def atom!(text, flag),
    do: raise(ArgumentError, "#{flag} has #{byte_size(text)} bytes, where 255 are allowed")

  # If a value isn't quoted, the shell splits it at its spaces, and the rest arrives as stray
  # arguments. With these flags, such an argument may be part of a secret, so the error doesn't
  # show it.
  defp unexpected(argument, flags) do
    case Enum.find(Keyword.keys(flags), &(&1 in [:child, :secret, :cookie])) do
      nil -> "unexpected argument: #{argument}"
      flag -> "unexpected argument. If it belongs to --#{flag}, put that value in single quotes"
    end
  end

  @doc """
  Checks libcluster's options `connect` and `list_nodes`, if they are given. Nodes can't meet
  without them. They can without `disconnect`, so a wrong one must not stop a start.
  """
  @spec validate_callbacks!(keyword, topology :: term) :: :ok
  def validate_callbacks!(callbacks, topology) do
    needed = Keyword.take(callbacks, [:connect, :list_nodes])

    case Enum.reject(needed, fn {_name, callback} -> callback?(callback) end) do
      [] ->
        :ok

      [{name, wrong} | _more] ->
        raise ArgumentError,
              "topology #{inspect(topology)}, option #{inspect(name)} of libcluster: expected " <>
                "{module, function, arguments}, as in #{inspect(example(name))}, got: " <>
                Redacted.show(wrong)
    end
  end

  # A function has at most 255 arguments. The guard also fails for an improper list.
  defp callback?({module, function, arguments}) when length(arguments) < 255,
    do: is_atom(module) and is_atom(function)

  defp callback?(_other), do: false

  defp example(:connect), do: {Node, :connect, []}
  defp example(:list_nodes), do: {Node, :list, [:connected]}
end
