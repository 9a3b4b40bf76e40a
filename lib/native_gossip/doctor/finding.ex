# Findings in a doctor's report also have the fields of the first release, which programs may still read.

defmodule NativeGossip.Doctor.Kind do
  @moduledoc false
  alias NativeGossip.Diagnosis.Table

  # Each kind, what it expects, and the codes that it covers.
  @kinds [
    socket: {"the port can be opened", [:socket]},
    interface_missing: {"the interfaces in multicast_if are up", [:interface_missing]},
    no_interface: {"an interface is up", [:no_interface, :loopback_only, :scan]},
    join_refused: {"the group can be joined", [:join, :join_limit]},
    send_refused: {"packets can be sent", [:send_by, :send_to]},
    own_unheard: {"this host hears its own packets", [:no_echo]},
    secret:
      {"all nodes have the same secret", [:undecryptable, :unsealed, :signature, :local_only]},
    name_shared: {"each node has its own name", [:name_shared, :twin]},
    clock: {"the clocks agree within a minute", [:clock, :stale]},
    unsigned: {"all nodes sign", [:unsigned]},
    other_cluster: {"all nodes have the same cluster label", [:cluster]},
    filtered: {"all names match the option allow", [:filtered]},
    foreign: {"only valid heartbeats arrive", [:malformed, :name, :replayed, :over_limit]},
    name_forms: {"all names are long, or all are short", [:name_forms]},
    lossy: {"packets arrive", [:lossy]},
    unconnectable: {"nodes can connect", [:not_connected | Table.codes(:connection)]},
    epmd: {"epmd answers", [:epmd_refused]},
    hangs: {"nodes answer in time", [:silent]},
    no_multicast: {"multicast is switched on", [:no_multicast]},
    multicast_lost: {"multicast arrives", [:multicast_lost]},
    unicast_lost: {"unicast arrives", [:unicast_lost]},
    fell_silent: {"connected nodes are heard", [:fell_silent]},
    hidden: {"nodes are visible", [:hidden]},
    to_unanswered: {"the other doctor answers", [:to_unanswered]},
    alone: {"another node is heard", [:alone, :not_alive, :config_unknown]}
  ]

  @deprecated "See the codes of NativeGossip.Finding"
  @spec all() :: [atom]
  def all, do: Keyword.keys(@kinds)

  @deprecated "Use the fields of NativeGossip.Finding"
  @spec expected(atom) :: String.t()
  def expected(kind), do: elem(@kinds[kind], 0)

  @deprecated "Use the fix of NativeGossip.Finding"
  @spec remedy(atom) :: String.t()
  def remedy(kind), do: @kinds[kind] |> elem(1) |> hd() |> Table.row() |> elem(3)

  @deprecated "See the codes of NativeGossip.Finding"
  @spec table() :: String.t()
  def table, do: Table.markdown(:all)

  @spec of(code :: atom) :: {kind :: atom, expected :: String.t()}
  def of(code),
    do: hd(for {kind, {expected, codes}} <- @kinds, code in codes, do: {kind, expected})
end

defmodule NativeGossip.Doctor.Finding do
  @moduledoc false
  # A `NativeGossip.Finding` in a doctor's report, with the older fields as well.

  defstruct [:code, :level, :nodes, :seen, :fix, :facts, :kind, :cause, :expected, :remedy]

  @without_cause [:no_echo, :no_multicast, :name_shared, :clock] ++
                   NativeGossip.Diagnosis.Table.codes(:network)

  @spec from(NativeGossip.Finding.t()) :: struct
  def from(%{code: code} = finding) do
    {kind, expected} = NativeGossip.Doctor.Kind.of(code)
    cause = finding.facts[:posix] || if(code not in @without_cause, do: code)
    older = [kind: kind, cause: cause, expected: expected, remedy: finding.fix]
    struct!(__MODULE__, Enum.into(older, Map.from_struct(finding)))
  end

  defimpl String.Chars do
    defdelegate to_string(finding), to: NativeGossip.Finding, as: :sentence
  end
end
