defmodule NativeGossip.Options.Release do
  @moduledoc false
  # Whether a release has started this VM, and with which command. The release's start script
  # exports both facts, as `RELEASE_NAME` and `RELEASE_COMMAND`.

  @spec running?() :: boolean
  def running?, do: get_env(~c"RELEASE_NAME") != nil or embedded?()

  # On OTP 25, `:code.get_mode/0` waits for the code server, and each event asks this.
  defp embedded?, do: match?({:ok, [[~c"embedded"] | _]}, :init.get_argument(:mode))

  @spec server?() :: boolean
  def server?, do: command() in ~w(start start_iex daemon daemon_iex)

  @spec eval?() :: boolean
  def eval?, do: command() == "eval"

  @doc "Why `eval` has no name and doesn't see the topologies of the server."
  @spec eval_advice() :: String.t()
  def eval_advice do
    "That is normal in `eval`, which starts a VM of its own. " <>
      ~S|To ask the running node, use `bin/my_app rpc "IO.inspect(NativeGossip.status())"`|
  end

  defp command, do: get_env(~c"RELEASE_COMMAND")

  defp get_env(name), do: if(value = :os.getenv(name), do: List.to_string(value))
end
