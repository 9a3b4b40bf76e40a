defmodule NativeGossip.Options.Arguments do
  @moduledoc false
  # Validates the options of public functions and the flags of Mix tasks.

  @type schema :: [{atom, {default :: term, expected :: String.t(), valid? :: (term -> boolean)}}]

  @doc "Returns the options with their defaults. An option whose default isn't valid is required."
  @spec validate!(term, schema, caller :: String.t()) :: map
  def validate!(options, schema, caller) do
    if not Keyword.keyword?(options),
      do: raise(ArgumentError, "options of #{caller}: expected a keyword list")

    with [unknown | _] <- Enum.uniq(Keyword.keys(options)) -- Keyword.keys(schema) do
      known = Enum.map_join(Keyword.keys(schema), ", ", &inspect/1)
      raise ArgumentError, "options of #{caller}: expected #{known}, got: #{inspect(unknown)}"
    end

    Map.new(schema, fn {name, {default, expected, valid?}} ->
      value = Keyword.get(options, name, default)

      if not valid?.(value) do
        # A config may contain a secret.
        given = if name in [:config, :child], do: "another term", else: inspect(value)
        raise ArgumentError, "option :#{name} of #{caller}: expected #{expected}, got: #{given}"
      end

      {name, value}
    end)
  end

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
