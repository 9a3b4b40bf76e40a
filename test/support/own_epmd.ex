defmodule NativeGossip.Test.OwnEpmd do
  @moduledoc """
  An epmd module of a user's own. It knows the endpoints that a test has `put/2`, and asks
  `NativeGossip.Epmd` about all other hosts.
  """

  @doc "The arguments of `erl` for a node with this module."
  @spec flag() :: [String.t()]
  def flag, do: ["-epmd_module", "#{__MODULE__}"]

  @spec put(host :: charlist, NativeGossip.Otp.endpoint()) :: :ok
  def put(host, endpoint), do: :persistent_term.put({__MODULE__, host}, endpoint)

  @spec address_please(charlist, charlist, :inet | :inet6) :: tuple
  def address_please(name, host, family) do
    case :persistent_term.get({__MODULE__, host}, nil) do
      {address, port} -> {:ok, address, port, 6}
      nil -> NativeGossip.Epmd.address_please(name, host, family)
    end
  end

  defdelegate start_link(), to: :erl_epmd
  defdelegate register_node(name, port, driver), to: :erl_epmd
  defdelegate port_please(name, address), to: :erl_epmd
end
