defmodule NativeGossip.Diagnosis.Thresholds do
  @moduledoc false
  # When a peer counts as silent, when a link counts as lossy, and how many findings are listed.
  # These are copies of the Rust core's thresholds. They are for data that the core doesn't judge
  # itself, such as what other nodes report.

  @silent_intervals 6
  @shortest_silence_ms 30_000
  @lossy_percent 5
  @lossy_packets 3

  @typedoc "Counts of packets."
  @type loss :: %{:received => integer, :missing => integer, optional(atom) => term}

  @doc "Whether something that happened this long ago still describes the present."
  @spec recent?(ago_ms :: integer | nil, interval_ms :: integer | nil) :: boolean
  def recent?(nil, _interval_ms), do: false
  def recent?(ago_ms, nil), do: ago_ms <= @shortest_silence_ms

  def recent?(ago_ms, interval_ms) do
    ago_ms <= max(@shortest_silence_ms, @silent_intervals * interval_ms)
  end

  @doc "The most findings with one code."
  @spec max_findings() :: 32
  def max_findings, do: 32

  @spec lossy?(loss) :: boolean
  def lossy?(%{received: received, missing: missing}) do
    missing >= @lossy_packets and 100 * missing >= @lossy_percent * (received + missing)
  end

  @doc "The facts of a `:lossy` finding."
  @spec loss_facts(loss, sender :: String.t()) :: [{:sender | :missing | :of, term}, ...]
  def loss_facts(%{received: received, missing: missing}, sender) do
    [sender: sender, missing: missing, of: received + missing]
  end
end
