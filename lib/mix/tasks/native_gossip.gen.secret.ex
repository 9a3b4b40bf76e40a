defmodule Mix.Tasks.NativeGossip.Gen.Secret do
  @shortdoc "Generates a secret for NativeGossip.Strategy"
  @moduledoc """
  Generates a secret for the option `secret` of `NativeGossip.Strategy`: 32 random bytes in
  base64.

      $ mix native_gossip.gen.secret

  The instructions go to stderr. In scripts, use `openssl rand -hex 32` instead: Mix may compile
  before it runs a task, and that output would end up in the secret.

  Nothing is written to a file. All nodes of a cluster need the same secret.
  """
  use Mix.Task

  # The size of an AES-256 key.
  @bytes 32

  # Prints with `IO`, because `Mix.shell/0` would print nothing if MIX_QUIET is set.
  @impl true
  def run([]) do
    IO.puts(Base.encode64(:crypto.strong_rand_bytes(@bytes)))

    IO.puts(
      :stderr,
      "\nGive it to every node. " <>
        ~s(If they are running, see "Changing a running cluster" in the manual.)
    )
  end

  def run(_arguments), do: Mix.raise("mix native_gossip.gen.secret takes no arguments")
end
