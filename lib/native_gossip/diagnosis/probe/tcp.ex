defmodule NativeGossip.Diagnosis.Probe.Tcp do
  @moduledoc false
  # Opens the connections of a probe, and classifies their errors.

  alias NativeGossip.Otp
  alias NativeGossip.Topology.Distribution
  alias NativeGossip.Util.Address

  @spec connect(Otp.endpoint(), options :: list, timeout) ::
          {:ok, port} | :refused | :unanswered | {:unreachable, reason :: atom}
  def connect({address, _port} = endpoint, options, timeout) do
    options = options ++ [Address.family(address), :binary, active: false, send_timeout: timeout]

    case Distribution.connect(endpoint, options, timeout) do
      {:ok, socket} -> {:ok, socket}
      {:error, :econnrefused} -> :refused
      {:error, reason} when reason in [:timeout, :etimedout] -> :unanswered
      {:error, reason} -> {:unreachable, reason}
    end
  end
end
