defmodule NativeGossip.Topology.Events.EventDocs do
  @moduledoc false
  # Writes the rows of `EventTable` as Markdown, for the docs of `NativeGossip.Telemetry`.

  alias NativeGossip.Topology.Events.EventTable

  @doc "A section for each event, with its measurements and its metadata."
  @spec markdown() :: String.t()
  def markdown, do: Enum.map_join(EventTable.names(), "\n", &section(&1, EventTable.fetch!(&1)))

  defp section(name, row) do
    fields = Enum.map(row.fields, &{&1, ""}) ++ Enum.map(row.optional, &{&1, ", optional"})

    {measurements, metadata} =
      Enum.split_with(fields, fn {{key, _, _}, _} -> key in EventTable.measurements() end)

    """
    ### `#{inspect(row.telemetry)}`

    Emitted when #{row.meaning}.

    #{exactness(row.thinned)} Its short name is `#{inspect(name)}`.
    #{list("Measurements", measurements)}#{list("Metadata", metadata)}\
    """
  end

  defp exactness(nil), do: "It is **exact**."
  defp exactness(how), do: "It is **thinned out**: #{how}."

  defp list(_title, []), do: ""

  defp list(title, fields) do
    items =
      for {{key, type, meaning}, optional} <- fields,
          do: "  * `#{key}` (`#{type}`#{optional}): #{meaning}\n"

    "\n#{title}:\n\n#{items}"
  end
end
