defmodule NativeGossip.Test.StandIn do
  @moduledoc """
  What epmd and a node say on the wire, told apart from the code: for stand-ins of them.
  """

  alias NativeGossip.Dev.Patience
  alias NativeGossip.Probe
  alias NativeGossip.Test.Listener

  @typedoc "Bytes after their length."
  @type packet :: <<_::16, _::_*8>>

  @doc "The answer of an epmd that knows the name, as the node's at this port."
  @spec registered(String.t(), :inet.port_number()) :: binary
  def registered(name, port),
    do: <<119, 0, port::16, 77, 0, 6::16, 5::16, byte_size(name)::16, name::binary, 0::16>>

  @doc "A status, as a node says it in the handshake."
  @spec status(String.t()) :: packet
  def status(status), do: packet("s" <> status)

  @doc "A challenge, by default of a node with all flags of OTP 25."
  @spec challenge(String.t(), flags :: non_neg_integer) :: packet
  def challenge(name, flags \\ 0xD07DF7FBD),
    do: packet(<<?N, flags::64, 12_345::32, 1::32, byte_size(name)::16, name::binary>>)

  defp packet(data), do: <<byte_size(data)::16>> <> data

  @doc """
  Probes `b@127.0.0.1` as `a@127.0.0.1`, with the epmd at this port. Options are those of a probe;
  its `:outside` is added to. Each step waits for its answer, so a test that expects none passes a
  `:step_timeout`.
  """
  @spec probe(:inet.port_number(), keyword) :: Probe.Result.t()
  def probe(epmd_port, options \\ []) do
    {node, options} = Keyword.pop(options, :node, :"b@127.0.0.1")
    {more, options} = Keyword.pop(options, :outside, [])

    outside =
      [ours: :"a@127.0.0.1", domain: nil, epmd_port: epmd_port, connected: []]
      |> Keyword.merge(more)

    Probe.run(
      node,
      [outside: outside] ++ Keyword.put_new(options, :step_timeout, Patience.ms(30_000))
    )
  end

  @doc "The same, where the epmd names this port as the node's."
  @spec probe_port(:inet.port_number(), keyword) :: Probe.Result.t()
  def probe_port(port, options \\ []) do
    name = options |> Keyword.get(:node, :"b@127.0.0.1") |> Atom.to_string()
    [short, _host] = String.split(name, "@")
    probe(Listener.answering(registered(short, port)), options)
  end
end
