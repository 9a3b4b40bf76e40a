defmodule NativeGossip.Dev.Isolation do
  @moduledoc """
  Keeps tests, demos and benchmarks off this machine's network, where anyone who knows a node's
  cookie can run code in it.

  Listening on the loopback isn't enough. The tests' secrets are public, so a stranger's heartbeat
  can make a node dial the stranger. That is why cookies are random, too.
  """

  # They name a node, set its cookie, or choose its epmd, its name servers or its topology.
  @inherited ~w(ERL_EPMD_ ERL_INET RELEASE_ GOSSIP_)

  # Every VM that we start takes arguments from these.
  @arguments ~w(ERL_AFLAGS ERL_FLAGS ERL_ZFLAGS ELIXIR_ERL_OPTIONS) ++
               ["ERL_OTP#{System.otp_release()}_FLAGS"]

  @doc """
  Chooses the cookie of this run, and removes the user's own settings from the environment that
  nodes inherit. Call it before the first node starts.
  """
  @spec setup :: :ok
  def setup do
    if Node.alive?() do
      raise "this VM must not be a node, but is #{node()}. " <>
              "Remove -name or -sname from the command, and from #{Enum.join(@arguments, ", ")}"
    end

    Enum.each(System.get_env(), fn {name, value} ->
      cond do
        String.starts_with?(name, @inherited) -> System.delete_env(name)
        name in @arguments -> System.put_env(name, emulator_flags(value))
        true -> :ok
      end
    end)

    :persistent_term.put(__MODULE__, random_cookie())
  end

  # Flags such as `+JMsingle true` stay, since a machine may need them to run any VM. The others
  # would mix with ours: with a second `-setcookie`, Erlang takes the user's cookie file.
  @spec emulator_flags(String.t()) :: String.t()
  defp emulator_flags(arguments) do
    arguments
    |> String.split(~r/\s+(?=[-+])/)
    |> Enum.filter(&String.starts_with?(&1, "+"))
    |> Enum.join(" ")
  end

  @doc "The cookie that the nodes of this run share."
  @spec cookie :: String.t()
  def cookie, do: :persistent_term.get(__MODULE__)

  @doc "A cookie that no other node has."
  @spec random_cookie :: String.t()
  def random_cookie, do: Base.encode16(:crypto.strong_rand_bytes(16), case: :lower)

  @doc "The arguments of `erl` with which a node only listens on the loopback."
  @spec loopback_flags :: [String.t()]
  def loopback_flags, do: ~w(-kernel inet_dist_use_interface {127,0,0,1})
end
