defmodule NativeGossip.Test.CrossedDials do
  @moduledoc """
  Makes `global` lose track of a node, with plain Erlang. When a third node introduces two to each
  other, the dial of one fails, and that of the other succeeds afterwards.

  This is the nodes' epmd module, but only to stand in for such a network.
  """

  alias NativeGossip.Dev.{Await, Beam}
  alias NativeGossip.Test.Global

  @doc "What the nodes have to be started with. A dial that is held must not time out."
  @spec flags() :: [String.t(), ...]
  def flags, do: ["-epmd_module", Atom.to_string(__MODULE__) | ~w(-kernel net_setuptime 60)]

  @doc "Returns once the first two nodes are connected."
  @spec introduce(slow :: Beam.t(), refused :: Beam.t(), third :: Beam.t()) :: :ok
  def introduce(slow, refused, third) do
    Global.connect(slow, third)
    Global.await_sync([slow, third])

    set_fate(slow, refused, :held)
    set_fate(refused, slow, :held)
    Global.connect(refused, third)

    # The failure cuts connections. An exchange that is still under way would lose its
    # introduction, or dial again.
    expects? = fn -> Beam.call(slow, NativeGossip.Otp.Global, :expects?, [refused.name]) end
    _ = Await.until("they are introduced", expects?, & &1)
    locks = fn -> Beam.call_all([slow, refused, third], :ets, :tab2list, [:global_locks]) end
    _ = Await.until("the exchange is over", locks, &(&1 == [[], [], []]))
    set_fate(refused, slow, :refused)

    failed? = &Enum.any?(&1, fn {_level, line} -> line =~ "failed to connect" end)
    _ = Await.until("one dial has failed", fn -> Beam.logs(refused) end, failed?)

    set_fate(slow, refused, :normal)
    _ = Await.until("the other succeeds", fn -> Beam.connected(slow) end, &(refused.name in &1))
    set_fate(refused, slow, :normal)
  end

  defp set_fate(from, to, fate) do
    [name, _host] = String.split("#{to.name}", "@")
    :ok = Beam.call(from, :persistent_term, :put, [{__MODULE__, to_charlist(name)}, fate])
  end

  @doc false
  @spec port_please(charlist, :inet.ip_address()) :: term
  def port_please(name, address) do
    case :persistent_term.get({__MODULE__, name}, :normal) do
      :normal ->
        :erl_epmd.port_please(name, address)

      :refused ->
        :noport

      :held ->
        Process.sleep(10)
        port_please(name, address)
    end
  end

  @doc false
  defdelegate start_link, to: :erl_epmd

  @doc false
  defdelegate register_node(name, port, family), to: :erl_epmd
end
