defmodule NativeGossip.Diagnosis.Rules.EventRules do
  @moduledoc false
  # Which events are findings, and how serious each event is.

  alias NativeGossip.{Finding, Probe}
  alias NativeGossip.Output.Words
  alias NativeGossip.Output.Findings.Table
  alias NativeGossip.Topology.{Cookie, Event, Setup}
  alias NativeGossip.Topology.Events.EventTable
  alias NativeGossip.Util.Address

  @unreadable Table.tagged(:unreadable)
  @no_interface Table.tagged(:no_interface)
  @unreachable [:peer_unreachable, :peer_still_unreachable]
  @named_as_findings ~w(
    name_shared callback_slow global_stuck mnesia_apart seeds_cut seed_unresolved
  )a

  @spec level(Event.name(), fields :: map) :: :debug | :info | :warning
  def level(_name, %{logged: false}), do: :debug
  def level(_name, %{expected: true}), do: :info
  def level(:packets_refused, %{cause: :doctor}), do: :info
  def level(:packets_refused, %{cause: cause, alone: false}) when cause in @unreadable, do: :info

  # Projects without a secret often share a port, so heartbeats with another cluster label are
  # normal for them. But if this node has a secret and no peers, the label may be what separates
  # it from its cluster.
  def level(:packets_refused, %{cause: :cluster, alone: true, heartbeat_form: form})
      when form != :plain do
    :warning
  end

  # The patterns in `allow` don't even match this node's own name. The nodes of a cluster usually
  # have the same patterns, so they probably all refuse each other.
  def level(:packets_refused, %{cause: :filtered, alone: true, excludes_self: true}), do: :warning

  def level(:packets_refused, %{cause: :over_limit, names_used_up: true}), do: :warning
  def level(:packets_refused, %{cause: cause}), do: Table.level(cause)
  def level(:clock_moved, %{off_ms: 0}), do: :info
  def level(:cluster_awaited, %{names_missing: true}), do: :warning
  def level(:cluster_awaited, %{outcome: :ok}), do: :info
  def level(:cluster_awaited, %{alive: false}), do: :info
  def level(:option_warning, %{warning: :local_only, expected: false}), do: :warning
  def level(:option_warning, %{warning: :local_only}), do: :info
  def level(:option_warning, %{warning: code}), do: Table.level(code)
  def level(name, %{probing: true}) when name in @unreachable, do: :info
  def level(name, _fields), do: EventTable.fetch!(name).level

  @doc "The finding that an event reports, if any."
  @spec of_event(Event.t(), Setup.t()) :: Finding.t() | nil
  def of_event({:connect_failed, fields}, setup), do: Probe.finding(fields.probe, setup)

  def of_event({:cookie_generated, %{node: name}}, setup),
    do: Probe.finding(Probe.withheld(name), setup)

  def of_event({name, fields}, setup) do
    with {code, facts} <- observed(name, fields) do
      %{Finding.new(code, facts, setup) | level: level(name, fields)}
    end
  end

  defp observed(:packets_refused, %{cause: :doctor}), do: nil
  defp observed(:packets_refused, fields), do: {fields.cause, fields}
  defp observed(:option_warning, fields), do: {fields.warning, fields}
  defp observed(:fault_raised, fields), do: {fields.fault, with_host_facts(fields)}
  defp observed(name, _fields) when name in [:node_unnamed, :node_stopped], do: {:not_alive, []}

  defp observed(:node_alone, fields),
    do: {:alone, Map.put(fields, :joined_loopback?, fields.loopback_only)}

  defp observed(:twin_awaited, fields), do: {:twin, Map.put(fields, :waiting, true)}
  defp observed(name, %{probing: true}) when name in @unreachable, do: nil
  defp observed(name, fields) when name in @unreachable, do: {:not_connected, fields}
  defp observed(:cookie_weak, %{unexpanded: true}), do: {:cookie_unexpanded, []}
  defp observed(:cookie_weak, _fields), do: {:cookie_weak, flags_cancel?: Cookie.flags_cancel?()}
  defp observed(name, fields) when name in @named_as_findings, do: {name, fields}

  defp observed(name, %{node: node, off_ms: off_ms})
       when name in [:clock_off, :unproven, :clock_moved] and off_ms != 0 do
    direction = if off_ms < 0, do: "behind", else: "ahead of"
    {:clock, node: node, off_ms: off_ms, direction: direction}
  end

  defp observed(_news, _fields), do: nil

  # Faults about interfaces are easier to mend if they say what the host has instead.
  defp with_host_facts(
         %{
           fault: :interface_missing,
           wanted: {_by, wanted},
           reason: :down
         } = fault
       ) do
    Map.merge(fault, %{wanted: wanted, text: "it is down, or has no link"})
  end

  defp with_host_facts(%{fault: :interface_missing, wanted: {_by, wanted}} = fault) do
    interfaces = Address.interfaces(Address.family(fault.group))

    Map.merge(fault, %{
      wanted: wanted,
      text: "this host only has #{Words.list(interfaces, &Words.interface/1)}"
    })
  end

  defp with_host_facts(%{fault: code} = fault) when code in @no_interface do
    other_family = fault.group |> Address.family() |> Address.other_family()

    if Enum.any?(Address.interfaces(other_family), &reaches_others?/1) do
      Map.put(fault, :host_family, other_family)
    else
      fault
    end
  end

  # `some` lists a few of the seeds that the fault is about. A seed may use another port than the
  # topology, so the advice on firewalls has to name the seed's port.
  defp with_host_facts(%{some: [{_address, port} | _]} = fault) do
    Map.put(fault, :udp_port, port)
  end

  defp with_host_facts(fault), do: fault

  defp reaches_others?(%{address: address, flags: flags}) do
    :running in flags and not Address.loopback?(address) and not Address.link_local?(address)
  end
end
