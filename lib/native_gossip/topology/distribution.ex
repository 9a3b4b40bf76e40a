defmodule NativeGossip.Topology.Distribution do
  @moduledoc false
  # How this VM connects to other nodes. It only reads settings, so it never waits for net_kernel.

  @doc "How long Erlang waits for each step of a connection, in ms."
  @spec setup_time() :: integer
  def setup_time do
    case Application.get_env(:kernel, :net_setuptime) do
      seconds when is_number(seconds) and seconds > 0 -> round(min(seconds, 120) * 1_000)
      _unset -> 7_000
    end
  end

  @doc "The module that finds the address and the port of a node."
  @spec epmd_module() :: module
  def epmd_module do
    :net_kernel.epmd_module()
  rescue
    # That function isn't documented.
    _error -> Application.get_env(:kernel, :epmd_module, :erl_epmd)
  end
end
