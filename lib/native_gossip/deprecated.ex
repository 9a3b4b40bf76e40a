# Modules from before `NativeGossip.Finding`, which programs may still call.

defmodule NativeGossip.Probe.Cause do
  @moduledoc false
  alias NativeGossip.Diagnosis.Table
  alias NativeGossip.Probe

  @deprecated "See the codes of NativeGossip.Finding"
  @spec all() :: [atom, ...]
  def all, do: [:not_alive, :busy, :half_open | Table.codes(:connection)]

  @deprecated "Use the level of NativeGossip.Probe.finding/1"
  @spec none?(atom) :: boolean
  def none?(cause), do: cause in [:connected, :reachable]

  @deprecated "Use the fix of NativeGossip.Probe.finding/1"
  @spec remedy(atom) :: String.t()
  def remedy(cause) when cause in [:busy, :half_open], do: remedy(:timed_out)
  def remedy(cause), do: elem(Table.row(cause), 3)

  @deprecated "Use NativeGossip.Probe.finding/1"
  @spec sentence(Probe.Result.t()) :: String.t()
  def sentence(result), do: to_string(Probe.finding(result))

  @deprecated "See the codes of NativeGossip.Finding"
  @spec table() :: String.t()
  def table, do: Table.markdown(:connection)
end

defmodule NativeGossip.Probe.Explanation do
  @moduledoc false

  @deprecated "Use NativeGossip.Probe.finding/1"
  @spec sentence(NativeGossip.Probe.Result.t()) :: String.t()
  def sentence(result), do: to_string(NativeGossip.Probe.finding(result))
end
