defmodule NativeGossip.Otp.HostsFile do
  @moduledoc false
  # Looks up a name in the hosts file, without the resolver.
  #
  # OTP can do that too, but it loads the file into a table that grows with the square of the
  # names per address. An ad blocker's list has up to 130,000, and 2,000 already take 1.2 GB.

  alias NativeGossip.Util.{Address, Deadline}

  @doc """
  The addresses that the file has for a name, in any letter case. Empty if it can't be read. As
  with the resolver, an address stands for itself.

  This needs no process of normal priority, so a dial may call it.
  """
  @spec addresses(name :: String.t(), Address.family(), file :: Path.t()) :: [:inet.ip_address()]
  def addresses(name, family, file \\ path(:os.type())) do
    # The file's text is freed when the process of `Deadline` ends.
    result =
      with :error <- parse(name), do: Deadline.within(:infinity, fn -> search(file, name) end)

    case result do
      {:ok, found} -> Enum.filter(List.wrap(found), &(Address.family(&1) == family))
      {:error, _unreadable} -> []
    end
  end

  @spec path(os_type :: {:unix | :win32, atom}) :: Path.t()
  def path({:unix, _name}), do: "/etc/hosts"

  def path({:win32, _name}),
    do: System.get_env("SystemRoot", "C:/Windows") <> "/System32/drivers/etc/hosts"

  # Finds the name first, and only then reads its line. A pattern for whole lines takes over a
  # second for a long file. `File.read/1` would wait for the file server.
  defp search(file, name) do
    word = "(?<=[ \\t])#{Regex.escape(name)}(?![^\\s#])"

    with {:ok, text} <- :prim_file.read_file(file) do
      case :re.run(text, word, [:global, :caseless]) do
        {:match, matches} -> {:ok, Enum.flat_map(matches, &address_before(text, &1))}
        :nomatch -> {:ok, []}
      end
    end
  end

  defp address_before(text, [{name_at, _length}]) do
    line_at = line_start(text, name_at)
    before = binary_part(text, line_at, name_at - line_at)

    with false <- String.contains?(before, "#"),
         [first | _aliases] <- :binary.split(before, [" ", "\t"], [:global, :trim_all]),
         {:ok, address} <- parse(first) do
      [address]
    else
      _comment_or_invalid -> []
    end
  end

  defp parse(text), do: Address.parse(text, &:inet.parse_strict_address/1)

  defp line_start(text, at) do
    if at == 0 or :binary.at(text, at - 1) == ?\n, do: at, else: line_start(text, at - 1)
  end
end
