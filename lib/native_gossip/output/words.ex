defmodule NativeGossip.Output.Words do
  @moduledoc false
  # Formats addresses, names and durations for people.

  alias NativeGossip.Util.NodeName

  @doc """
  An address, with or without a port.

      iex> NativeGossip.Output.Words.address({{0xFD00, 0, 0, 0, 0, 0, 0, 5}, 4000})
      "[fd00::5]:4000"
  """
  @spec address(:inet.ip_address() | {:inet.ip_address(), :inet.port_number()}) :: String.t()
  def address({ip, port}) when tuple_size(ip) == 8, do: "[#{address(ip)}]:#{port}"
  def address({ip, port}), do: "#{address(ip)}:#{port}"
  def address(ip), do: ip |> :inet.ntoa() |> to_string()

  @doc """
  Formats an interface. One that is configured but missing on this host only has a name or only an
  address.
  """
  @spec interface(%{:name => term, :address => term, optional(atom) => term}) :: String.t()
  def interface(%{name: nil, address: ip}), do: address(ip)
  def interface(%{name: name, address: nil}), do: printable(name)
  def interface(%{name: name, address: ip}), do: "#{printable(name)} (#{address(ip)})"

  @spec on(interface :: String.t() | nil) :: String.t()
  def on(nil), do: ""
  def on(name), do: " on #{printable(name)}"

  @spec count(non_neg_integer, String.t()) :: String.t()
  def count(1, noun), do: "1 #{noun}"
  def count(number, noun), do: "#{number} #{noun}s"

  @doc """
  The first items of a list.

      iex> NativeGossip.Output.Words.list(~w(a b c d e f g h))
      "a, b, c, d, e, f and 2 more"
  """
  @spec list([item], (item -> String.t())) :: String.t() when item: term
  def list(items, format \\ &printable/1) do
    case Enum.split(items, 6) do
      {[], []} -> "none"
      {all, []} -> Enum.map_join(all, ", ", format)
      {first, rest} -> "#{Enum.map_join(first, ", ", format)} and #{length(rest)} more"
    end
  end

  @doc "Aligns rows of cells in columns."
  @spec columns([[String.t()]], gap :: String.t()) :: [String.t()]
  def columns(rows, gap \\ "  ") do
    widths = Enum.zip_with(rows, fn cells -> Enum.max(Enum.map(cells, &String.length/1)) end)

    for row <- rows do
      cells = Enum.zip_with(row, widths, &String.pad_trailing/2)
      cells |> Enum.join(gap) |> String.trim_trailing()
    end
  end

  @spec form(:sealed | :sealed_unsigned | :signed | :plain) :: String.t()
  def form(:sealed), do: "sealed and signed"
  def form(:sealed_unsigned), do: "sealed, not signed"
  def form(form), do: Atom.to_string(form)

  @doc """
  A duration, without its sign.

      iex> Enum.map([1_500, -119_000, 780_000, 7_200_000], &NativeGossip.Output.Words.span/1)
      ["1.5 s", "119 s", "13 min", "120 min"]
  """
  @spec span(milliseconds :: integer) :: String.t()
  def span(ms) when ms < 0, do: span(-ms)
  def span(ms) when ms < 10_000, do: "#{Float.round(ms / 1_000, 1)} s"
  def span(ms) when ms < 150_000, do: "#{round(ms / 1_000)} s"
  def span(ms) when ms < 9_000_000, do: "#{round(ms / 60_000)} min"
  def span(ms) when ms < 180_000_000, do: "#{round(ms / 3_600_000)} h"
  def span(ms), do: "#{round(ms / 86_400_000)} days"

  @doc """
  Formats the value of the option `cluster`. It uses `inspect/2`, so that quotes that are part of
  the label are visible.
  """
  @spec label(String.t() | nil) :: String.t()
  def label(nil), do: "no label"
  def label(label), do: printable(inspect(label, binaries: :as_strings))

  @doc "A topology's name, for people."
  @spec topology(term) :: String.t()
  def topology(name), do: printable(if is_binary(name), do: name, else: topology_key(name))

  @doc "A topology's name as data, such as in a map or a flag. It isn't escaped."
  @spec topology_key(term) :: String.t()
  def topology_key(name) when is_atom(name), do: Atom.to_string(name)
  def topology_key(name), do: inspect(name)

  @doc "A node's name as `inspect/1` prints its atom. Creates no atom."
  @spec node_name(String.t() | node) :: String.t()
  def node_name(node) when is_atom(node), do: printable(inspect(node))

  def node_name(name) do
    case NodeName.existing_atom(name) do
      nil -> ":" <> printable(inspect(name))
      node -> node_name(node)
    end
  end

  @doc ~S"""
  Escapes control characters, so that text from the network can't forge log lines or control a
  terminal.

      iex> NativeGossip.Output.Words.printable("b\e[31m@h\u202E")
      "b\\x{1B}[31m@h\\x{202E}"
  """
  @spec printable(binary) :: String.t()
  def printable(text) do
    cond do
      ascii?(text) -> text
      String.valid?(text) -> Regex.replace(~r/(?! )[\p{C}\p{Z}]/u, text, &escape/1)
      true -> inspect(text)
    end
  end

  # A fast path without a regex. Since OTP 28 a regex is compiled at each use, and a large map has
  # 100,000 names.
  defp ascii?(<<byte, rest::binary>>) when byte in ?\s..?~, do: ascii?(rest)
  defp ascii?(rest), do: rest == ""

  defp escape(<<character::utf8>>), do: "\\x{#{Integer.to_string(character, 16)}}"
end
