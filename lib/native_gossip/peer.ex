defmodule NativeGossip.Peer do
  @moduledoc """
  A node that a topology has heard, as returned by `NativeGossip.peers/1`.

      NativeGossip.peers(:lan)
      #=> [#NativeGossip.Peer<"b@10.0.0.6" connected, heard 0.3 s ago from 10.0.0.6:45892 ...>]

  | field | meaning |
  |---|---|
  | `name` | its name, as a string |
  | `state` | see `t:state/0` |
  | `unreachable` | whether the last attempt to connect failed |
  | `cause` | why connecting fails, as the code of a `NativeGossip.Finding`; nil until a probe has run |
  | `hidden` | whether it is connected as a hidden node |
  | `heard_ms` | time since its last heartbeat |
  | `lost_ms` | time since its connection ended without a goodbye; nil once it is heard again |
  | `address`, `port`, `interface` | where its last heartbeat came from. `interface` is nil if the OS doesn't say |
  | `heartbeat_form` | `:sealed`, `:signed`, `:plain`, or `:sealed_unsigned` for a stock node with a secret |
  | `secret` | the position of its secret in the `secret` option, starting at 1 |
  | `received`, `missing`, `loss` | heartbeats received and missed since it was first heard, and the percentage missed among the last 128, without outages |
  | `clock_ms` | how far its clock is ahead of ours |
  | `shared_ms` | time since two nodes last used its name, or nil |

  The last three rows are nil if the peer doesn't sign.
  """

  import NativeGossip.Output.Words

  alias NativeGossip.Probe
  alias NativeGossip.Options.{Redacted, Size}
  alias NativeGossip.Output.Json

  @enforce_keys [
    :name,
    :state,
    :address,
    :port,
    :interface,
    :heard_ms,
    :heartbeat_form,
    :secret,
    :loss,
    :received,
    :missing,
    :clock_ms
  ]
  defstruct @enforce_keys ++
              [cause: nil, hidden: false, unreachable: false, shared_ms: nil, lost_ms: nil]

  @typedoc "A state without its details."
  @type state_name ::
          :connected | :announced | :waiting | :backing_off | :leaving | :left | :down

  @typedoc """
    * `:connected`
    * `:announced`: an attempt to connect is in flight, or `NativeGossip.drain/1` has dropped it
    * `:waiting`: waiting for its turn, or for the peer to connect first
    * `:backing_off`: attempts failed, and the next one comes in `until_ms` at the earliest
    * `:leaving`: it said goodbye and is still connected
    * `:left`: it said goodbye and is disconnected
    * `:down`: disconnected until its next heartbeat
  """
  @type state ::
          :connected
          | :announced
          | :waiting
          | {:backing_off, until_ms :: non_neg_integer, failures :: pos_integer}
          | :leaving
          | :left
          | :down

  @type t :: %__MODULE__{
          name: String.t(),
          state: state,
          unreachable: boolean,
          cause: atom,
          address: :inet.ip_address() | nil,
          port: :inet.port_number() | nil,
          interface: String.t() | nil,
          heard_ms: non_neg_integer,
          heartbeat_form: :sealed | :signed | :plain | :sealed_unsigned,
          secret: pos_integer | nil,
          loss: float | nil,
          received: non_neg_integer | nil,
          missing: non_neg_integer | nil,
          clock_ms: integer | nil,
          shared_ms: non_neg_integer | nil,
          lost_ms: non_neg_integer | nil,
          hidden: boolean
        }

  @doc false
  @spec new(fields :: map, Probe.Result.t() | nil, hidden? :: boolean) :: t
  def new(fields, probe, hidden?) do
    cause = if probe != nil and fields.state != :connected, do: probe.cause

    # For thousands of peers, `struct!/2` takes twice as long.
    Map.merge(fields, %{__struct__: __MODULE__, cause: cause, hidden: hidden?})
  end

  @doc """
  Returns a map that any JSON encoder accepts.

  `state` is always an atom there. `until_ms` and `failures` are nil unless it is `:backing_off`.

  ## Examples

      NativeGossip.peers(:lan) |> Enum.map(&NativeGossip.Peer.to_map/1)
      #=> [%{name: "b@10.0.0.6", state: :connected, address: "10.0.0.6", heard_ms: 312, ...}]

  """
  @spec to_map(t) :: map
  def to_map(%__MODULE__{} = peer) do
    {state, until_ms, failures} =
      case peer.state do
        {:backing_off, _until_ms, _failures} = backing_off -> backing_off
        state -> {state, nil, nil}
      end

    %{peer | state: state} |> Json.plain() |> Map.merge(%{until_ms: until_ms, failures: failures})
  end

  @titles ["name", "state", "heard", "from", "interface", "sends", "lost", "clock"]

  # That is twice the greatest `max_peers`.
  @max_rows 200_000

  @doc """
  Formats up to 200,000 peers as a table for `IO.puts/1`.

  ## Examples

      NativeGossip.peers(:lan) |> NativeGossip.Peer.table() |> IO.puts()
      # name          state      heard      from            interface  sends  lost  clock
      # "b@10.0.0.6"  connected  0.3 s ago  10.0.0.6:45892  eth0       plain  -     -

  """
  @spec table([t]) :: String.t()
  def table(peers) when length(peers) <= @max_rows,
    do: [@titles | Enum.map(peers, &row/1)] |> columns() |> Enum.join("\n")

  def table(peers) when length(peers) > @max_rows, do: refuse!(Size.too_many(peers, @max_rows))
  def table(other), do: refuse!(Redacted.show(other))

  @spec refuse!(got :: String.t()) :: no_return
  defp refuse!(got), do: raise(ArgumentError, "expected a list of peers, got: #{got}")

  defp row(peer) do
    [
      printable(inspect(peer.name)),
      state(peer),
      "#{span(peer.heard_ms)} ago",
      from(peer),
      printable(peer.interface || "-"),
      sends(peer),
      lost(peer),
      clock(peer.clock_ms)
    ]
  end

  @doc false
  @spec sentence(t) :: String.t()
  def sentence(peer) do
    [name, state, heard, from, _interface, sends, lost, clock] = row(peer)
    link = if peer.loss, do: ", #{lost} lost, clock #{clock}"
    "#{name} #{state}, heard #{heard} from #{from}#{on(peer.interface)}, #{sends}#{link}"
  end

  defp state(%{state: {:backing_off, until_ms, failures}, cause: cause}) do
    "backing off for #{span(until_ms)} (#{failures} failed#{because(cause)})"
  end

  defp state(%{state: :connected, hidden: true}), do: "connected, hidden"
  defp state(%{state: state, cause: cause}), do: "#{state}#{because(cause)}"

  defp because(nil), do: ""
  defp because(cause), do: ": #{cause}"

  defp from(%{address: nil}), do: "-"
  defp from(peer), do: address({peer.address, peer.port})

  defp sends(%{secret: secret} = peer) when secret in [nil, 1], do: form(peer.heartbeat_form)
  defp sends(peer), do: "#{form(peer.heartbeat_form)} with secret #{peer.secret}"

  defp lost(%{loss: nil}), do: "-"
  defp lost(peer), do: "#{Float.round(peer.loss, 1)} %"

  defp clock(nil), do: "-"
  defp clock(ms) when abs(ms) < 1_000, do: "#{sign(ms)}#{abs(ms)} ms"
  defp clock(ms), do: sign(ms) <> span(ms)

  defp sign(ms), do: if(ms < 0, do: "-", else: "+")

  defimpl String.Chars do
    defdelegate to_string(peer), to: NativeGossip.Peer, as: :sentence
  end

  defimpl Inspect do
    def inspect(peer, _opts), do: "#NativeGossip.Peer<#{peer}>"
  end
end
