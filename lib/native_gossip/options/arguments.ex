defmodule NativeGossip.Options.Arguments do
  @moduledoc false
  # Validates the options of public functions and the flags of Mix tasks.

  @type schema :: [{atom, {default :: term, expected :: String.t(), valid? :: (term -> boolean)}}]

  @doc "Returns the options with their defaults. An option whose default isn't valid is required."
  @spec validate!(term, schema, caller :: String.t()) :: map
  def validate!(options, schema, caller) do
    if not Keyword.keyword?(options) do
      raise ArgumentError, "options of #{caller}: expected a keyword list"
    end

    check_keys!(Keyword.keys(options), Keyword.keys(schema), caller)
    Map.new(schema, fn {name, spec} -> {name, value!(options, name, spec, caller)} end)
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

  defp value!(options, name, {default, expected, valid?}, caller) do
    value = Keyword.get(options, name, default)

    if valid?.(value) do
      value
    else
      raise ArgumentError,
            "option :#{name} of #{caller}: expected #{expected}, got: #{shown(name, value)}"
    end
  end

  # These may contain a secret.
  defp shown(name, _value) when name in [:config, :child], do: "another term"
  defp shown(_name, value), do: inspect(value)

  @doc "Parses a command line. An unknown flag is reported before its value, which may be a secret."
  @spec parse!([String.t()], switches :: keyword) :: keyword
  def parse!(arguments, switches) do
    case OptionParser.parse(arguments, strict: switches) do
      {flags, [], []} -> flags
      {_, _, [{flag, nil} | _]} -> raise ArgumentError, "#{flag} is unknown or needs a value"
      {_, _, [{flag, value} | _]} -> raise ArgumentError, "invalid value for #{flag}: #{value}"
      {_, [argument | _], _} -> raise ArgumentError, "unexpected argument: #{argument}"
    end
  end
end
