defmodule NativeGossip.Options.Enabled do
  @moduledoc false
  # The setting `config :native_gossip, enabled: false`, which applies to all topologies of a VM.

  alias NativeGossip.Options.{Redacted, Type}
  alias NativeGossip.Output.Log

  @doc """
  Whether discovery is enabled. Like an option, the setting may be text from an environment
  variable. If that variable isn't set, the setting is nil, which counts as enabled.
  """
  @spec enabled?(setting :: term) :: boolean
  def enabled?(setting \\ Application.get_env(:native_gossip, :enabled)) do
    case Type.clean({:one_of, [true, false]}, setting) do
      nil ->
        true

      enabled? when is_boolean(enabled?) ->
        enabled?

      other ->
        raise ArgumentError,
              "config :native_gossip, :enabled: expected true or false, got: " <>
                "#{Redacted.show(other)}"
    end
  end

  @doc "Why no topology runs, for the log and for errors."
  @spec explanation() :: String.t()
  def explanation, do: "Discovery is turned off by `config :native_gossip, enabled: false`"

  @doc "Calls `start`, or logs why it doesn't."
  @spec start_or_ignore(topology :: term, (... -> result)) :: result | :ignore when result: term
  def start_or_ignore(topology, start) do
    if enabled?() do
      start.()
    else
      :ok = Log.write(:info, explanation(), %{topology: topology}, nil)
      :ignore
    end
  end
end
