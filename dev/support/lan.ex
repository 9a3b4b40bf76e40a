defmodule NativeGossip.Dev.Lan do
  @moduledoc """
  Hosts on one network, each with its address, its epmd and BEAM nodes of its own.

  The nodes have Erlang's default settings. A test that has to prove who dialled passes
  `connect_all: false`.
  """
  alias NativeGossip.Dev.{Await, Beam, Encounters, Epmd, Inside, Network}

  @epmd_port 4369

  @doc "A host with its epmd; options as in `NativeGossip.Dev.Network.add_host/3`."
  @spec host(GenServer.server(), 1..254, keyword) :: Network.Host.t()
  def host(network, number, options \\ []) do
    host = Network.add_host(network, number, options)
    %Epmd{} = Epmd.start_link(enter: host.enter, port: @epmd_port)
    host
  end

  @doc """
  A node on a host, called NAME@ADDRESS.

  Options: `:name` (`"n"` and the host's number; nil for a node that is not alive), `:connect_all`
  (true), and those of `NativeGossip.Dev.Beam.start_link/1`.
  """
  @spec beam(Network.Host.t(), keyword) :: Beam.t()
  def beam(host, options \\ []) do
    {name, options} = Keyword.pop(options, :name, "n#{host.number}")
    {arguments, options} = Keyword.pop(options, :args, [])
    {connect_all, options} = Keyword.pop(options, :connect_all, true)
    carrier = if host.family == :inet6, do: ["-proto_dist", "inet6_tcp"], else: []

    Beam.start_link(
      [
        name: name && full_name(host, name),
        enter: host.enter,
        epmd_port: @epmd_port,
        args: if(connect_all, do: [], else: ~w(-connect_all false)) ++ carrier ++ arguments
      ] ++ options
    )
  end

  @doc """
  A node with the default name of a release, `app@roomNUMBER`, which no DNS knows. It has the flag
  that `resolve` needs before OTP 27.2. Options as in `beam/2`.
  """
  @spec room(Network.Host.t(), keyword) :: Beam.t()
  def room(host, options \\ []) do
    {name, options} = Keyword.pop(options, :host_name, "room#{host.number}")
    options = Keyword.update(options, :args, resolve_flag(), &(&1 ++ resolve_flag()))
    beam(%{host | address: name}, [name: "app"] ++ options)
  end

  @spec resolve_flag :: [String.t()]
  def resolve_flag do
    kernel =
      for part <- String.split("#{Application.spec(:kernel, :vsn)}", "."),
          do: String.to_integer(part)

    if kernel < [10, 2], do: ~w(-epmd_module Elixir.NativeGossip.Epmd), else: []
  end

  @doc "Starts the child `NativeGossip` in the node, with a secret and these further options."
  @spec child(Beam.t(), keyword) :: Beam.t()
  def child(beam, options \\ []) do
    options = Keyword.merge([cluster: "app", secret: "the secret of this test"], options)
    :ok = Beam.prepare_topology(beam)
    :ok = Beam.call(beam, Inside, :start_application, [[{NativeGossip, options}]])
    beam
  end

  @doc "Makes the node take note of the connections that it loses from now on."
  @spec count_losses(Beam.t()) :: :ok
  def count_losses(beam), do: Beam.call(beam, Encounters, :start, [])

  @spec losses(Beam.t()) :: [node]
  def losses(beam), do: Beam.call(beam, Encounters, :lost, [])

  @doc "Waits until the node has sent this many more heartbeats."
  @spec await_heartbeats(Beam.t(), pos_integer) :: pos_integer
  def await_heartbeats(beam, count) do
    sent = fn -> Beam.call(beam, NativeGossip, :counters, [:lan]).sent end
    enough = sent.() + count
    Await.until("it has sent #{count} heartbeats", sent, &(&1 >= enough))
  end

  @doc "The status of the topology called `lan`."
  @spec status(Beam.t()) :: NativeGossip.Status.t()
  def status(beam), do: Beam.call(beam, NativeGossip, :status, [:lan])

  @doc "The codes of the warnings in that status."
  @spec warnings(Beam.t()) :: [atom]
  def warnings(beam), do: for(%{level: :warning, code: code} <- status(beam).findings, do: code)

  @doc "Hosts with these numbers and one node on each."
  @spec beams(GenServer.server(), Enumerable.t(), keyword) :: [Beam.t()]
  def beams(network, numbers, options \\ []),
    do: Enum.map(numbers, &beam(host(network, &1), options))

  @spec full_name(Network.Host.t(), String.t()) :: String.t()
  def full_name(host, name), do: name <> "@" <> host.address

  @doc "Starts one topology called `lan` in the node, with short gaps between heartbeats."
  @spec join(Beam.t(), keyword, module) :: :ok
  def join(beam, config, strategy \\ NativeGossip.Strategy) do
    config = Keyword.put_new(config, :heartbeat_interval, 200)
    if strategy == NativeGossip.Strategy, do: Beam.prepare_topology(beam)
    Beam.call(beam, Inside, :start_cluster, [[lan: [strategy: strategy, config: config]]])
  end

  @doc "The stock strategy, or its stand-in."
  @spec stock :: Cluster.Strategy.Gossip
  def stock, do: Cluster.Strategy.Gossip

  @doc "Runs the doctor in the node."
  @spec doctor(Beam.t(), keyword) :: NativeGossip.Doctor.Report.t()
  def doctor(beam, options \\ []),
    do: Beam.call(beam, NativeGossip.Doctor, :run, [options ++ [seconds: 1]])

  @doc "Heartbeats of `sender` that the node has logged, where libcluster's `debug` flag is set."
  @spec logged(Beam.t(), node) :: non_neg_integer
  def logged(beam, sender) do
    # What follows it is ours to choose; without it the line is the stock strategy's.
    line = "[libcluster:lan] received heartbeat from #{sender}"

    Enum.count(Beam.logs(beam), fn {level, text} ->
      level == :debug and (text == line or String.starts_with?(text, line <> " "))
    end)
  end

  @doc "Sets libcluster's `debug` flag in the node."
  @spec debug(Beam.t()) :: :ok
  def debug(beam), do: Beam.call(beam, Application, :put_env, [:libcluster, :debug, true])

  @doc "What the strategy has written at this level, oldest first."
  @spec lines(Beam.t(), Logger.level()) :: [String.t()]
  def lines(beam, level) do
    for {^level, "[libcluster:lan] " <> line} <- Beam.logs(beam), do: line
  end

  @doc "Like `lines/2`, but waits until there is a line."
  @spec await_lines(Beam.t(), Logger.level()) :: [String.t(), ...]
  def await_lines(beam, level),
    do: Await.until("it has logged", fn -> lines(beam, level) end, &(&1 != []))

  @doc "What the strategy has written, oldest first."
  @spec lines(Beam.t()) :: [String.t()]
  def lines(beam), do: for({_, "[libcluster:lan] " <> line} <- Beam.logs(beam), do: line)

  @doc """
  Ends the connections among these nodes, from both sides. Nodes that hear each other are back at
  once.
  """
  @spec disconnect([Beam.t()]) :: :ok
  def disconnect(beams) do
    for one <- beams, other <- beams, one != other do
      Beam.call(one, Node, :disconnect, [other.name])
    end

    :ok
  end

  @doc "The counters of the topology called `lan`; nil while its strategy restarts."
  @spec counters(Beam.t()) :: %{atom => non_neg_integer} | nil
  def counters(beam), do: Beam.call(beam, Inside, :counters, [:lan])
end
