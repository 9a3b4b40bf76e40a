defmodule Mix.Tasks.NativeGossip.Gen.Secret do
  @shortdoc "Generates a secret for NativeGossip.Strategy"
  @moduledoc """
  Generates a secret for the option `secret` of `NativeGossip.Strategy`: 32 random bytes in base64.

      $ mix native_gossip.gen.secret

  Only the secret goes to stdout. The instructions go to stderr, so this works too:

      $ export GOSSIP_SECRET="$(mix native_gossip.gen.secret)"

  If the project isn't compiled yet, run `mix compile` first: the compiler's output would end up in the secret.

  Nothing is written to a file. All nodes of a cluster need the same secret.
  """
  use Mix.Task

  # The size of an AES-256 key.
  @bytes 32

  # Not by Mix.shell/0, which prints no secret if MIX_QUIET is set.
  @impl true
  def run([]) do
    IO.puts(Base.encode64(:crypto.strong_rand_bytes(@bytes)))
    IO.puts(:stderr, "\n" <> usage())
  end

  def run(_arguments), do: Mix.raise("mix native_gossip.gen.secret takes no arguments")

  defp usage do
    """
    Give it to every node as GOSSIP_SECRET, and read it in config/runtime.exs:

        import Config
        secret = System.fetch_env!("GOSSIP_SECRET")

        config :libcluster,
          topologies: [lan: [strategy: NativeGossip.Strategy, config: [secret: secret]]]

    In a new cluster, also set authentication: :required. In a running one, adding or
    changing a secret takes three rounds of restarts: see docs/operations.md.\
    """
  end
end
