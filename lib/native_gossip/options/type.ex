defmodule NativeGossip.Options.Type do
  @moduledoc false
  # The types of option values: how each is parsed, and how error messages describe it.

  alias NativeGossip.Options.Size
  alias NativeGossip.Util.Address

  @type t ::
          {:integer, Range.t()}
          | {:one_of, [atom]}
          | {:some_of, [atom]}
          | {:list, t, max :: pos_integer}
          | :address
          | :interface
          | :label
          | :pattern
          | :secret
          | :seed

  @port {:integer, 1..65_535}

  # In bytes. That is enough for the text of a large key file.
  @max_secret 10_000

  # The most entries of a list of words, which may repeat.
  @max_words 64

  @quotes ~w(" ' “ ” ‘ ’)

  @synonyms %{true => ~w(1 yes on), false => ~w(0 no off)}

  @doc "What the type takes, for error messages and for the table of options."
  @spec expected(t) :: String.t()
  def expected({:integer, first..last//_}), do: "an integer from #{first} to #{last}"
  def expected({:one_of, atoms}), do: Enum.map_join(atoms, " or ", &inspect/1)

  def expected({:some_of, atoms}) do
    "true, false, or a list with any of #{Enum.map_join(atoms, ", ", &inspect/1)}"
  end

  def expected({:list, type, max}), do: "#{expected(type)} (or a list of 1 to #{max})"
  def expected(:address), do: "an IPv4 or IPv6 address, as a tuple or a string without a %zone"
  def expected(:interface), do: "the name or an address of a network interface, or :all"
  def expected(:label), do: "a string of 1 to 255 bytes"
  def expected(:pattern), do: "a pattern for whole node names, for example \"app@10.0.*\""
  def expected(:secret), do: "a string of up to #{@max_secret} bytes that isn't blank"

  def expected(:seed) do
    "an address, a host name of up to 255 bytes, \"host:port\", \"[IPv6]:port\" or {host, port}"
  end

  @doc """
  Describes a value that is too large for its type, or returns nil. A list must pass this before
  it is cleaned, and any value before it is parsed.
  """
  @spec excess(t, given :: term) :: String.t() | nil
  def excess({:some_of, atoms}, given), do: excess({:list, {:one_of, atoms}, @max_words}, given)

  def excess({:list, :secret, max}, given) do
    Size.excess(given) || Size.too_many(entries(given), max) ||
      Enum.find_value(entries(given), &long_secret/1)
  end

  def excess({:list, _type, max}, given),
    do: Size.excess(given) || Size.too_many(filled_parts(given), max)

  def excess(_type, given), do: Size.excess(given)

  defp long_secret(secret) when byte_size(secret) > @max_secret, do: "#{byte_size(secret)} bytes"
  defp long_secret(_other), do: nil

  defp entries(given), do: if(list?(given), do: given, else: [given])

  @doc ~S"""
  Turns text, as an environment variable has it, into the value that it stands for. Other terms
  stay as they are.

  Docker's `--env-file` keeps quotes, so they are removed. But all nodes must agree on a secret
  and a label, whatever their version. So a secret keeps every byte, and a label only loses the
  whitespace at its ends.

      iex> NativeGossip.Options.Type.clean({:list, :interface, 8}, "eth0, all\n")
      ["eth0", :all]
  """
  @spec clean(t, given :: term) :: term
  def clean({:list, :secret, _max}, given), do: given
  def clean(:label, text) when is_binary(text), do: String.trim(text)

  def clean({:list, :seed, _max}, {_host, _port} = pair), do: clean(:seed, pair)
  def clean(:seed, {host, port}), do: {clean(:seed, host), clean(@port, port)}

  # For seeds and interfaces, an environment variable that is unset (nil) or empty means the
  # option's default.
  def clean({:list, :seed, _max}, nil), do: []

  def clean({:list, :interface, _max}, given) when given != [] do
    with [] <- clean_each(:interface, given), do: nil
  end

  def clean({:list, type, _max}, given), do: clean_each(type, given)

  def clean({:some_of, atoms}, given) do
    case clean_each({:one_of, [true, false | atoms]}, given) do
      [all?] when is_boolean(all?) -> all?
      # An empty environment variable must not be taken for an empty list, which would turn
      # everything off. So the value is left as it was given.
      [] -> given
      some -> some
    end
  end

  def clean(type, text) when is_binary(text),
    do: if(Size.excess(text), do: text, else: from_text(type, strip(text)))

  def clean(_type, given), do: given

  defp clean_each(type, given) do
    if is_binary(given) or list?(given) do
      Enum.map(filled_parts(given), &clean(type, &1))
    else
      given
    end
  end

  # Removes quotes and whitespace from both ends. The quotes needn't be a pair: after `"a,b"` is
  # split at its comma, each element only has one.
  defp strip(text) do
    case Enum.reduce(@quotes, String.trim(text), &String.trim(&2, &1)) do
      ^text -> text
      shorter -> strip(shorter)
    end
  end

  defp filled_parts(given),
    do: for(entry <- entries(given), part <- parts(entry), not blank?(part), do: part)

  defp parts(text) when is_binary(text), do: String.split(text, [",", "\n"], trim: true)
  defp parts(other), do: [other]

  defp blank?(part), do: is_binary(part) and strip(part) == ""

  defp from_text({:integer, _range}, text) do
    if text =~ ~r/\A\d{1,10}\z/, do: String.to_integer(text), else: text
  end

  defp from_text({:one_of, atoms}, text) do
    word = text |> String.downcase() |> String.trim_leading(":")
    Enum.find(atoms, text, &(word in ["#{&1}" | Map.get(@synonyms, &1, [])]))
  end

  defp from_text(:interface, text), do: from_text({:one_of, [:all]}, text)
  defp from_text(_type, text), do: text

  @doc """
  Parses a value. An error has the part that is wrong: the value, or an element of it if it is a
  list.

      iex> NativeGossip.Options.Type.parse({:list, :label, 8}, "blue")
      {:ok, ["blue"]}
      iex> NativeGossip.Options.Type.parse({:list, :label, 8}, ["blue", :green])
      {:error, :green}
  """
  @spec parse(t, given :: term) :: {:ok, term} | {:error, wrong :: term}
  def parse({:integer, first..last//_}, given), do: check(given, given in first..last//1)
  def parse({:one_of, atoms}, given), do: check(given, given in atoms)
  def parse({:some_of, _atoms}, all?) when is_boolean(all?), do: {:ok, all?}

  def parse({:some_of, atoms}, given), do: parse_each({:one_of, atoms}, entries(given))

  def parse({:list, _type, _max}, []), do: {:error, []}

  def parse({:list, type, _max}, given) do
    with {:ok, parsed} <- parse_each(type, entries(given)),
         do: {:ok, without_repeats(type, parsed)}
  end

  def parse(:address, given) do
    case Address.parse(given) do
      {:ok, address} -> {:ok, address}
      :error -> {:error, given}
    end
  end

  def parse(:interface, :all), do: {:ok, :all}

  def parse(:interface, given) do
    case Address.parse(given) do
      {:ok, address} -> {:ok, address}
      :error -> check(given, interface_name?(given))
    end
  end

  def parse(:label, given), do: check(given, text?(given))

  # A node name has one @, so a pattern needs either that or a wildcard that can match it.
  def parse(:pattern, given) do
    check(given, text?(given) and given =~ ~r/\A([^@\s]+@[^@\s]+|[^@\s]*[*?][^@\s]*)\z/u)
  end

  # White space at the ends is part of a secret, as with the stock strategy. Anyone can guess a
  # blank one.
  def parse(:secret, given), do: check(given, is_binary(given) and String.trim(given) != "")

  def parse(:seed, given) do
    {host, port} = split_port(given)

    case parse_host(host) do
      {:ok, host} -> {:ok, {host, port}}
      :error -> {:error, given}
    end
  end

  @doc "Whether a term is a charlist: most people who give one meant a string."
  @spec charlist?(term) :: boolean
  def charlist?(term), do: term != [] and :io_lib.printable_unicode_list(term)

  defp list?(term), do: is_list(term) and not List.improper?(term) and not charlist?(term)

  defp parse_each(type, values) do
    results = Enum.map(values, &parse(type, &1))

    case List.keyfind(results, :error, 0) do
      nil -> {:ok, Enum.map(results, fn {:ok, value} -> value end)}
      error -> error
    end
  end

  # Repeated secrets stay, because `NativeGossip.readiness/1` has a count for each one that was
  # given.
  defp without_repeats(:secret, secrets), do: secrets
  defp without_repeats(_type, values), do: Enum.uniq(values)

  defp check(given, true), do: {:ok, given}
  defp check(given, false), do: {:error, given}

  defp split_port({host, port}) when port in 1..65_535, do: {host, port}

  defp split_port(text) when is_binary(text) do
    case Regex.run(~r/\A(\[.+\]|[^:]+):(\d{1,5})\z/, text) do
      [_, host, port] -> split_port({host, String.to_integer(port)})
      nil -> {text, nil}
    end
  end

  defp split_port(given), do: {given, nil}

  defp parse_host("[" <> address) do
    case String.split(address, "]") do
      [address, ""] -> Address.parse(address)
      _ -> :error
    end
  end

  defp parse_host(given) do
    case Address.parse(given, &:inet.parse_strict_address/1) do
      {:ok, address} -> {:ok, address}
      :error -> if text?(given) and host_name?(given), do: {:ok, given}, else: :error
    end
  end

  # Text that has only digits and dots is a mistyped address.
  defp host_name?(text), do: text =~ ~r/\A(?![\d.]+\z)[0-9A-Za-z._-]+\z/

  # Names such as "eth0.100", "eth0:1" and "Ethernet 2", but no mistyped addresses: "10.0.0.300",
  # "fe80::x".
  defp interface_name?(given) do
    text?(given) and given =~ ~r/\A(?!\d*\.|[[:xdigit:]]+:)[^:\/\p{Cc}]+(:[^:\/\p{Cc}]+)?\z/u
  end

  @doc "Whether a term is a string of 1 to 255 bytes."
  @spec text?(term) :: boolean
  def text?(given), do: is_binary(given) and byte_size(given) in 1..255 and String.valid?(given)
end
