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

  @doc "The value of `-proto_dist`. Given twice, OTP 25 and 26 ignore it."
  @spec proto_dist() :: String.t()
  def proto_dist do
    case {:init.get_argument(:proto_dist), System.otp_release()} do
      {{:ok, [[name | _] | again]}, otp} when again == [] or otp >= "27" -> "#{name}"
      _default -> "inet_tcp"
    end
  end

  @doc "Whether this node is hidden. The persistent term isn't documented, but also covers `:net_kernel.start/2`."
  @spec hidden?() :: boolean
  def hidden? do
    by_flag = if :init.get_argument(:hidden) == :error, do: :normal, else: :hidden
    :persistent_term.get({:net_kernel, :publish_type}, by_flag) == :hidden
  end
end
