defmodule NativeGossip.Status do
  @moduledoc """
  The state of a topology, as returned by `NativeGossip.status/1`. IEx and `IO.puts/1` print it as
  text.

  | field | meaning |
  |---|---|
  | `findings` | the problems that are open now, at most 32 per code: warnings before infos, and causes before effects. See `NativeGossip.Finding` |
  | `topology`, `node` | the names of the topology and of this node (nil if it has none) |
  | `peers` | the number of peers in each state of `NativeGossip.Peer` |
  | `unheard` | the nodes in `Node.list/0` that this one has never heard, as with one common seed. They aren't among `peers` |
  | `cluster`, `authentication` | the options of those names |
  | `repairs_off` | the [repairs](effects.md#repairs) that don't run, because no topology of this VM wants them or because they can't |
  | `repair_limits` | why wanted repairs can't run. `:global` is off with `:application_stopped`, `:no_names`, `:stopping` or `:unknown_otp`. A part of `:sockets` is off with `:no_tcp_info`, `:old_kernel` or `:tcp_tuned` |
  | `draining` | whether `NativeGossip.drain/1` was called |
  | `heartbeat_form` | `:sealed` (encrypted and signed), `:signed` or `:plain` |
  | `incarnation` | the random number that identifies this run in signed heartbeats, or nil |
  | `interval_ms` | the longest gap between two heartbeats. It grows in very large clusters |
  | `socket`, `memberships`, `seeds` | see the types below. There are no memberships with `broadcast_only` |
  | `echo_ms` | time since one of this node's own heartbeats came back, or nil |
  | `counters`, `readiness` | see `NativeGossip.counters/1` and `NativeGossip.readiness/1` |
  | `last_refused` | for each cause, where the last refused packet came from and how many `ms` ago |
  | `send_failures` | how often the OS refused to send a packet |
  | `overloaded` | whether more packets arrive than `receive_limit` allows |
  | `faults` | the raw data behind findings about the socket, interfaces and seeds |
  """

  import NativeGossip.Output.Words

  alias NativeGossip.{Finding, Options, Peer}
  alias NativeGossip.Output.{Json, Seeds}
  alias NativeGossip.Repair.Limits

  @fields [
    :topology,
    :node,
    :draining,
    :incarnation,
    :heartbeat_form,
    :interval_ms,
    :socket,
    :memberships,
    :echo_ms,
    :counters,
    :last_refused,
    :send_failures,
    :overloaded,
    :readiness,
    :peers,
    :faults
  ]
  @enforce_keys @fields
  defstruct @fields ++
              [
                findings: [],
                unheard: [],
                seeds: [],
                cluster: nil,
                authentication: :compatible,
                repairs_off: [],
                repair_limits: []
              ]

  @typedoc "A number of milliseconds."
  @type ms :: non_neg_integer

  @typedoc "An address with its port."
  @type socket_address :: {:inet.ip_address(), :inet.port_number()}

  @typedoc """
  The fields of the event `[:native_gossip, :fault, :raised]`. `since_ms` says how long it has
  lasted.
  """
  @type fault :: %{:fault => atom, optional(atom) => term}

  @typedoc """
  Where the socket is bound and where it sends. `hears_groups` says whether it can receive
  multicast. Except on Windows, it can't if `if_addr` binds it to an address of the host.
  """
  @type socket :: %{
          address: socket_address,
          target: socket_address,
          broadcast: boolean,
          hears_groups: boolean,
          open: boolean,
          fault: fault | nil
        }

  @typedoc """
  An interface, with the time since the multicast of this node (`echo_ms`) and of another host
  (`heard_ms`) was heard on it. `broadcast` is where heartbeats also go while `broadcast_fallback`
  is in use there.
  """
  @type membership :: %{
          name: String.t() | nil,
          index: non_neg_integer | nil,
          address: :inet.ip_address() | nil,
          joined: boolean,
          broadcast: :inet.ip_address() | nil,
          echo_ms: ms | nil,
          heard_ms: ms | nil,
          faults: [fault]
        }

  @typedoc """
  An entry of the option `seeds`, with the `addresses` that it stands for. `heard` has those at
  which a peer is heard, and `own` those of this host.
  """
  @type seed :: %{
          host: String.t() | :inet.ip_address(),
          port: :inet.port_number(),
          addresses: [:inet.ip_address()],
          heard: [:inet.ip_address()],
          own: [:inet.ip_address()]
        }

  @type last_refused :: %{source: socket_address, interface: String.t() | nil, ms: ms}

  @type t :: %__MODULE__{
          findings: [Finding.t()],
          topology: term,
          node: node | nil,
          unheard: [node],
          cluster: String.t() | nil,
          authentication: :compatible | :required,
          repairs_off: [:global | :sockets | :address],
          repair_limits: [atom],
          draining: boolean,
          incarnation: non_neg_integer | nil,
          heartbeat_form: Options.heartbeat_form(),
          interval_ms: ms,
          socket: socket,
          memberships: [membership],
          seeds: [seed],
          echo_ms: ms | nil,
          counters: %{atom => non_neg_integer},
          last_refused: %{(cause :: atom) => last_refused},
          send_failures: non_neg_integer,
          overloaded: boolean,
          readiness: %{signed: [non_neg_integer], unsigned: non_neg_integer},
          peers: %{Peer.state_name() => non_neg_integer},
          faults: [fault]
        }

  @doc """
  Returns a map that any JSON encoder accepts.

  Addresses become strings like `"10.0.0.5:45892"`, the incarnation becomes hexadecimal, and
  findings lose their `facts`.

  ## Examples

      NativeGossip.status(:lan) |> NativeGossip.Status.to_map()
      #=> %{topology: :lan, node: :"a@10.0.0.5", peers: %{connected: 2, ...}, findings: [], ...}

  """
  @spec to_map(t) :: map
  def to_map(%__MODULE__{} = status) do
    findings = Enum.map(status.findings, &Map.delete(&1, :facts))
    Json.plain(Map.merge(status, %{incarnation: hex(status.incarnation), findings: findings}))
  end

  defp hex(nil), do: nil
  defp hex(incarnation), do: Base.encode16(<<incarnation::64>>, case: :lower)

  @doc false
  @spec lines(t) :: [String.t(), ...]
  def lines(status) do
    sections = [
      node: ["#{status.node || "no name"}"],
      cluster: [label(status.cluster)],
      socket: [socket(status.socket)],
      interface: Enum.map(status.memberships, &membership/1),
      seeds: Seeds.lines(status),
      heartbeats: [heartbeats(status)],
      packets: [packets(status.counters)],
      refused: Enum.map(Enum.sort(status.last_refused), &refusal(&1, status)),
      signing: signing(status.readiness),
      accepts: accepts(status.authentication),
      repairs: repairs(status.repairs_off) ++ Enum.map(status.repair_limits, &Limits.sentence/1),
      finding: Enum.map(status.findings, &"#{&1.level}: #{&1}"),
      see:
        if(Enum.any?(status.findings, &(&1.level == :warning)), do: [Finding.manual()], else: [])
    ]

    rows = for {label, texts} <- sections, text <- texts, do: [Atom.to_string(label), text]
    [title(status) | columns(rows)]
  end

  defp title(status) do
    {connected, others} = Map.pop(status.peers, :connected)
    states = for {state, count} <- Enum.sort(others), count > 0, do: ", #{count} #{state}"
    flags = for {flag, true} <- Map.take(status, [:draining, :overloaded]), do: ", #{flag}"
    peers = count(connected + length(status.unheard), "peer")
    "#{topology(status.topology)}: #{peers} connected#{unheard(status.unheard)}#{states}#{flags}"
  end

  defp unheard([]), do: ""
  defp unheard(nodes), do: " (#{length(nodes)} not heard)"

  defp accepts(:required), do: ["only signed heartbeats (authentication: :required)"]
  defp accepts(:compatible), do: ["unsigned heartbeats too (authentication: :compatible)"]

  defp repairs([]), do: []
  defp repairs(off), do: ["off: #{Enum.join(off, ", ")}"]

  defp socket(socket) do
    state = if socket.open, do: "open", else: "closed"
    kind = if socket.broadcast, do: "broadcast", else: "group"
    "#{state}, #{address(socket.address)}, #{kind} #{address(socket.target)}"
  end

  defp membership(%{joined: false} = membership) do
    "#{interface(membership)}: not joined#{fallback(membership.broadcast)}"
  end

  defp membership(membership) do
    "#{interface(membership)}: joined, own heartbeat #{heard(membership.echo_ms)}, " <>
      "remote peers' multicast #{heard(membership.heard_ms)}#{fallback(membership.broadcast)}"
  end

  defp fallback(nil), do: ""
  defp fallback(address), do: ", using broadcast to #{address(address)}"

  defp heard(nil), do: "not heard"
  defp heard(ms), do: "heard #{span(ms)} ago"

  defp heartbeats(status) do
    "#{form(status.heartbeat_form)}, at most #{span(status.interval_ms)} apart, " <>
      "#{status.counters.sent} sent, #{count(status.send_failures, "send error")}"
  end

  defp packets(%{received: received, accepted: accepted, copied: copied, echoed: echoed}) do
    refused = received - accepted - copied - echoed

    "#{received} received: #{accepted} accepted, #{count(copied, "duplicate")}, #{echoed} " <>
      "own, #{refused} refused"
  end

  @doc false
  @spec refusal({cause :: atom, last_refused}, t) :: String.t()
  def refusal({cause, last}, status) do
    "#{status.counters[cause]} #{cause}, the last #{span(last.ms)} ago " <>
      "from #{address(last.source)}#{on(last.interface)}"
  end

  defp signing(%{signed: []}), do: []

  defp signing(%{signed: signed, unsigned: unsigned}) do
    per_secret =
      for {peers, position} <- Enum.with_index(signed, 1), do: "#{peers} with secret #{position}"

    [Enum.join(per_secret ++ ["#{unsigned} unsigned"], ", ")]
  end

  defimpl String.Chars do
    def to_string(status), do: Enum.join(@for.lines(status), "\n  ")
  end

  defimpl Inspect do
    def inspect(status, _options), do: "#NativeGossip.Status<#{status}\n>"
  end
end
