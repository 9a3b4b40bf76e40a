defmodule NativeGossip.Epmd do
  @moduledoc """
  Lets Erlang dial nodes whose host names the DNS doesn't know, for the option `resolve` of `NativeGossip.Strategy`.

  If a peer's host name doesn't resolve, or leads to the loopback although the peer is on another host, this module
  answers with the address that its signed heartbeats come from. It leaves everything else to `:erl_epmd`, and no other
  name lookup in the VM changes.

  Since OTP 27.2, the option is enough. Earlier releases need this VM flag, for example in `rel/vm.args.eex`:

      -epmd_module Elixir.NativeGossip.Epmd

  An epmd module of your own is never replaced. It can delegate `address_please/3` to this one.
  """

  alias NativeGossip.Native
  alias NativeGossip.Options.Address
  alias NativeGossip.Topology.{Deadline, Directory, Distribution, Loop}

  # A dead name server takes longer than Erlang waits for a connection.
  @lookup_ms 2_000

  # A name that didn't resolve is looked up again after this time, in the background.
  @unresolved_ms 30_000

  # `global` may dial a node a moment before its first heartbeat arrives, and cuts other connections if that fails.
  @heartbeat_ms 500

  @left_to_epmd ~w(start_link register_node listen_port_please port_please names)a

  for {function, arity} <- :erl_epmd.module_info(:exports), function in @left_to_epmd do
    @doc false
    defdelegate unquote(function)(unquote_splicing(Macro.generate_arguments(arity, nil))),
      to: :erl_epmd
  end

  @doc "Returns the address at which to dial the node `name@host`."
  @spec address_please(charlist, charlist, :inet | :inet6) ::
          {:ok, :inet.ip_address()} | {:error, term}
  def address_please(name, host, family) do
    topologies = Enum.filter(Directory.all(), & &1.options.resolve)

    if topologies == [] or not host_name?(host) do
      :inet.getaddr(host, family)
    else
      heard = &heard(topologies, "#{name}@#{host}", family, now() + &1)

      case look_up(hd(topologies), host, family) do
        {:ok, address} ->
          {:ok, correct(address, host, heard)}

        {:error, _} ->
          if address = heard.(@heartbeat_ms),
            do: {:ok, address},
            else: :inet.getaddr(host, family)
      end
    end
  end

  @doc false
  @spec install() :: :ok
  def install do
    # Erlang refuses to have both the flag and the parameter. Before OTP 27.2, it ignores the parameter.
    if :init.get_argument(:epmd_module) == :error and Distribution.epmd_module() == :erl_epmd,
      do: Application.put_env(:kernel, :epmd_module, __MODULE__),
      else: :ok
  end

  @doc false
  @spec uninstall() :: :ok
  def uninstall do
    if Application.get_env(:kernel, :epmd_module) == __MODULE__,
      do: Application.delete_env(:kernel, :epmd_module),
      else: :ok
  end

  defp host_name?(host),
    do: is_list(host) and host != ~c"localhost" and Address.parse("#{host}") == :error

  defp correct(address, host, heard) do
    # This host's own name leads to the loopback for good reason.
    wait_ms = if String.ends_with?("#{node()}", "@#{host}"), do: 0, else: @heartbeat_ms
    source = Address.loopback?(address) && heard.(wait_ms)
    if source && not Address.local?(source), do: source, else: address
  end

  defp look_up(entry, host, family) do
    key = {:unresolved, host, family}

    resolve = fn ->
      result = Deadline.within(@lookup_ms, fn -> :inet.getaddr(host, family) end)
      Directory.put(entry, key, if(match?({:error, _}, result), do: now()))
      result
    end

    case Directory.get(entry, key) do
      nil ->
        resolve.()

      failed_at ->
        _ = if now() - failed_at > @unresolved_ms, do: spawn(resolve)
        {:error, :unresolved}
    end
  end

  # Before OTP 28 this runs inside net_kernel, which a loop never waits for.
  defp heard(topologies, node, family, deadline) do
    known =
      for entry <- topologies,
          {:ok, addresses} when addresses != nil <- [Loop.ask(entry, &Native.dialable(&1, node))],
          do: addresses

    if known == [] and now() < deadline do
      Process.sleep(10)
      heard(topologies, node, family, deadline)
    else
      known |> Enum.concat() |> Enum.find(&(Address.family(&1) == family))
    end
  end

  defp now, do: System.monotonic_time(:millisecond)
end
