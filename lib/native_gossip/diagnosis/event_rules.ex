defmodule NativeGossip.Diagnosis.EventRules do
  @moduledoc false
  # Which events are findings, and how serious each event is.

  alias NativeGossip.{Finding, Probe}
  alias NativeGossip.Diagnosis.Table
  alias NativeGossip.Options.Address
  alias NativeGossip.Output.Words
  alias NativeGossip.Topology.Event

  @foreign Event.foreign_causes()

  @spec level(Event.name(), fields :: map) :: :debug | :info | :warning
  def level(:packets_refused, %{cause: :doctor}), do: :info
  def level(:packets_refused, %{cause: cause, alone: false}) when cause in @foreign, do: :info

  # Another label is no surprise among projects without a secret. With one, this node may have been cut off from its cluster.
  def level(:packets_refused, %{cause: :cluster, alone: true, heartbeat_form: form})
      when form != :plain do
    :warning
  end

  # The nodes of a cluster usually share their patterns, so these probably match none of them.
  def level(:packets_refused, %{cause: :filtered, alone: true, excludes_self: true}), do: :warning

  def level(:packets_refused, %{cause: cause}), do: Table.level(cause)
  def level(:clock_moved, %{off_ms: 0}), do: :info
  def level(:cluster_awaited, %{names_missing: true}), do: :warning
  def level(:cluster_awaited, %{outcome: :ok}), do: :info
  def level(:cluster_awaited, %{alive: false}), do: :info
  def level(:node_unnamed, %{expected: true}), do: :info
  def level(:seed_unresolved, %{expected: true}), do: :info
  def level(:fault_raised, %{expected: true}), do: :info
  def level(:option_warning, %{warning: :local_only, expected: false}), do: :warning
  def level(:option_warning, %{warning: :local_only}), do: :info
  def level(:option_warning, %{warning: code}), do: Table.level(code)
  def level(:peer_unreachable, %{probing: true}), do: :info
  def level(name, _fields), do: Event.describe(name).level

  @doc "The finding that an event reports, if any."
  @spec of_event(Event.t()) :: Finding.t() | nil
  def of_event({:packets_refused, %{cause: :doctor}}), do: nil

  def of_event({:packets_refused, %{cause: :twin} = fields} = event) do
    event_finding(event, :twin, Map.put(fields, :loopback?, Address.loopback_name?(node())))
  end

  def of_event({:packets_refused, fields} = event), do: event_finding(event, fields.cause, fields)

  def of_event({:option_warning, fields} = event),
    do: event_finding(event, fields.warning, fields)

  def of_event({:fault_raised, fields} = event) do
    event_finding(event, fields.fault, with_host_facts(fields))
  end

  def of_event({:seed_unresolved, fields} = event) do
    event_finding(event, :seed_unresolved, fields)
  end

  def of_event({:node_unnamed, _fields} = event), do: event_finding(event, :not_alive, [])
  def of_event({:node_stopped, _fields}), do: Finding.new(:not_alive)
  def of_event({:twin_awaited, fields}), do: Finding.new(:twin, Map.put(fields, :waiting, true))
  def of_event({:peer_unreachable, %{probing: true}}), do: nil
  def of_event({:peer_unreachable, fields}), do: Finding.new(:not_connected, fields)
  def of_event({:connect_failed, fields}), do: Probe.finding(fields.probe)

  def of_event({name, %{node: node, off_ms: off_ms}})
      when name in [:clock_off, :unproven, :clock_moved] and off_ms != 0 do
    clock_finding(node, off_ms)
  end

  def of_event({name, fields})
      when name in [:name_shared, :global_stuck, :mnesia_apart, :cookie_weak, :seeds_cut] do
    Finding.new(name, fields)
  end

  def of_event(_news), do: nil

  @spec clock_finding(node :: String.t(), off_ms :: integer) :: Finding.t()
  def clock_finding(node, off_ms) do
    direction = if off_ms < 0, do: "behind", else: "ahead of"
    Finding.new(:clock, node: node, off_ms: off_ms, direction: direction)
  end

  defp event_finding({name, fields}, code, facts) do
    %{Finding.new(code, facts) | level: level(name, fields)}
  end

  # Faults about interfaces are easier to mend if they say what the host has instead.
  defp with_host_facts(%{fault: :interface_missing, wanted: {_by, wanted}, reason: :down} = fault) do
    Map.merge(fault, %{wanted: wanted, text: "it is down"})
  end

  defp with_host_facts(%{fault: :interface_missing, wanted: {_by, wanted}} = fault) do
    interfaces = Address.interfaces(Address.family(fault.group))

    Map.merge(fault, %{
      wanted: wanted,
      text: "this host only has #{Words.list(interfaces, &Words.interface/1)}"
    })
  end

  defp with_host_facts(%{fault: code} = fault) when code in [:no_interface, :loopback_only] do
    other_family = fault.group |> Address.family() |> Address.other_family()

    if Enum.any?(Address.interfaces(other_family), &reaches_others?/1) do
      Map.put(fault, :host_family, other_family)
    else
      fault
    end
  end

  defp with_host_facts(fault), do: fault

  defp reaches_others?(%{address: address, flags: flags}) do
    :running in flags and not Address.loopback?(address) and not Address.link_local?(address)
  end
end
