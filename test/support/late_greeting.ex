defmodule NativeGossip.Test.LateGreeting do
  @moduledoc """
  Makes a node that joins lose a peer's names, with plain Erlang. It greets that peer, the owner,
  but gets the owner's names from a third node first. When the owner's answer to the greeting
  arrives at last, `global` deletes them.
  """

  alias NativeGossip.Dev.{Await, Beam}
  alias NativeGossip.Test.Global

  @typedoc "What is slow: the owner's `global`, or the link from the new node to the owner."
  @type slow :: :server | :link

  @server :global_name_server

  @doc "Whether this OTP surely deletes the names. Some patches of earlier releases do too."
  @spec loses_names?() :: boolean
  def loses_names?, do: String.to_integer(System.otp_release()) >= 28

  @doc """
  Returns when the new node has the names of the other two, which are a cluster, and the answer is
  still to come.
  """
  @spec join(new :: Beam.t(), owner :: Beam.t(), third :: Beam.t(), slow) :: :ok
  def join(new, owner, third, slow) do
    # A conflict holds up the exchange with the third node, which has its lock on the owner by
    # then.
    for beam <- [new, third], do: :yes = Global.register(beam, :conflict, &Global.slow_resolve/3)
    Global.connect(new, third)
    resolvers = fn -> Beam.call_all([new, third], Process, :whereis, [Global]) end
    _ = Await.until("it resolves the conflict", resolvers, &Enum.any?/1)

    slow_down(owner, new, slow)
    Global.connect(new, owner)
    await_state(new, owner, :working)

    # The owner only answers if it learns of the connection before the third node introduces the
    # new one.
    _ = Await.until("the owner is connected", fn -> Beam.connected(owner) end, &(new.name in &1))

    Enum.each([new, third], &Global.release/1)
    await_state(new, third, :done)
    await_state(new, owner, if(slow == :link, do: :done))
  end

  defp await_state(beam, peer, state) do
    view = fn -> Beam.call(beam, NativeGossip.Otp.Global, :view, [beam.name]) end

    _ =
      Await.until("#{peer.name} is #{inspect(state)}", view, &(&1.exchanges[peer.name] == state))

    :ok
  end

  defp slow_down(owner, _new, :server), do: :ok = Beam.call(owner, :sys, :suspend, [@server])
  defp slow_down(owner, new, :link), do: Global.intercept(owner, {__MODULE__, :hold, [new.name]})

  @doc "Lets the owner answer the greeting."
  @spec answer(owner :: Beam.t(), slow) :: :ok
  def answer(owner, :server), do: Beam.call(owner, :sys, :resume, [@server])
  def answer(owner, :link), do: Beam.call(owner, GenServer, :cast, [@server, :answer])

  @doc false
  @spec hold(server :: pid, new :: node, held :: [term]) :: no_return
  def hold(server, new, held \\ []) do
    receive do
      {:"$gen_cast", :answer} ->
        Enum.each(held, &send(server, &1))
        hold(server, nil)

      {:"$gen_cast", {:init_connect, _version, ^new, _locker}} = greeting ->
        hold(server, new, held ++ [greeting])

      # A link keeps the order. If this overtook the greeting, the two would restart their
      # handshake again and again.
      {:init_connect_ack, ^new, _owners_tag, _own_tag} = ack ->
        hold(server, new, held ++ [ack])

      {:"$gen_cast", {:in_sync, ^new, _known?}} = in_sync ->
        hold(server, new, held ++ [in_sync])

      message ->
        send(server, message)
        hold(server, new, held)
    end
  end
end
