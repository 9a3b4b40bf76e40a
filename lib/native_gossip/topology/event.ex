defmodule NativeGossip.Topology.Event do
  @moduledoc false
  # Emits the facts that a topology reports, as telemetry events. `EventTable` lists them.

  alias NativeGossip.Native
  alias NativeGossip.Output.Findings.Table
  alias NativeGossip.Topology.Events.EventTable
  alias NativeGossip.Util.NodeName

  @seeds_excuse Table.tagged(:seeds_excuse)

  @type name :: atom
  @type t :: {name, fields :: map}

  @doc """
  Runs the event's handlers in the calling process. A topology's own processes must not wait for a
  handler, so they call `Reporter.report/2` instead.
  """
  @spec emit(topology :: term, t) :: :ok
  def emit(topology, {name, fields}) do
    row = EventTable.fetch!(name)
    fields = fields |> Map.merge(%{count: 1, topology: topology}) |> put_node_atom(row)
    {measurements, metadata} = Map.split(fields, EventTable.measurements())
    :telemetry.execute(row.telemetry, measurements, metadata)
  end

  defp put_node_atom(fields, row) do
    if List.keymember?(row.fields, :node_atom, 0),
      do: Map.put(fields, :node_atom, NodeName.existing_atom(fields.node)),
      else: fields
  end

  @doc """
  The event of a fault. A node that can rely on seeds doesn't need multicast, so those faults are
  marked `expected`.
  """
  @spec fault(fields :: map, seeds_suffice? :: boolean) :: {:fault_raised, map}
  def fault(%{fault: code} = fields, true) when code in @seeds_excuse do
    {:fault_raised, Map.put(fields, :expected, true)}
  end

  def fault(fields, _seeds_suffice?), do: {:fault_raised, fields}

  @doc """
  Builds the event for refused packets. If the option `cluster` or `allow` caused the refusal, the
  event includes the value of that option.
  """
  @spec refusal(fields :: map, options :: map) :: {:packets_refused, map}
  def refusal(%{cause: :cluster} = fields, %{cluster: label}) do
    {:packets_refused, Map.put(fields, :cluster, label)}
  end

  def refusal(%{cause: :filtered} = fields, %{allow: patterns}) do
    named? = :erlang.is_alive()
    excludes_self? = named? and not Enum.any?(patterns, &Native.matches?(&1, "#{node()}"))
    {:packets_refused, Map.merge(fields, %{allow: patterns, excludes_self: excludes_self?})}
  end

  def refusal(fields, _options), do: {:packets_refused, fields}
end
