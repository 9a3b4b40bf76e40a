defmodule NativeGossip.Topology.LogFilter do
  @moduledoc false
  # A Logger filter that drops the line which libcluster logs for each of our attempts to connect
  # or disconnect. The Rust core reports when a peer's state changes, and that is logged instead.

  @lines ["] connected to ", "] unable to connect to ", "] disconnected from "]

  @spec add() :: :ok | {:error, term}
  def add, do: :logger.add_primary_filter(__MODULE__, {&__MODULE__.filter/2, nil})

  @spec remove() :: :ok | {:error, term}
  def remove, do: :logger.remove_primary_filter(__MODULE__)

  @doc """
  Turns the filter on for the calling process. A custom `connect` or `disconnect` that runs in it
  can still log.
  """
  @spec enable() :: term
  def enable, do: Process.put(__MODULE__, true)

  @spec filter(:logger.log_event(), nil) :: :stop | :ignore
  def filter(%{meta: %{mfa: {Cluster.Logger, _, _}}, msg: {:string, line}}, nil) do
    attempt? = String.contains?(IO.chardata_to_string(line), @lines)
    if attempt? and Process.get(__MODULE__, false), do: :stop, else: :ignore
  end

  def filter(_event, nil), do: :ignore
end
