defmodule NativeGossip.Epmd do
  @moduledoc """
  Lets Erlang dial peers without DNS and epmd, for the option `resolve` of `NativeGossip.Strategy`.

  A peer is dialled at the address of its name, or else at one that its signed heartbeats come from, on the port that they
  name. See [names without DNS](configuration.md#names-without-dns). Nodes that aren't heard are left to `:erl_epmd`, and
  no other name lookup in the VM changes.

  Since OTP 27.2, the option is enough. Earlier releases need this VM flag, for example in `rel/vm.args.eex`:

      -epmd_module Elixir.NativeGossip.Epmd

  An epmd module of your own is never replaced. It can delegate `address_please/3` to this one.
  """

  alias NativeGossip.Topology.{Candidates, Directory, Rotation}

  # Of the distribution protocol, since OTP 23.
  @version 6

  # In ms. The application controller doesn't answer while it stops an application, but makes the change afterwards.
  @controller_timeout 10

  @left_to_epmd ~w(start_link register_node listen_port_please port_please names)a

  for {function, arity} <- :erl_epmd.module_info(:exports), function in @left_to_epmd do
    @doc false
    defdelegate unquote(function)(unquote_splicing(Macro.generate_arguments(arity, nil))),
      to: :erl_epmd
  end

  @doc "Returns the address at which to dial the node `name@host`, and its port if epmd needn't be asked."
  @spec address_please(charlist, charlist | :inet.ip_address(), :inet | :inet6) ::
          {:ok, :inet.ip_address()}
          | {:ok, :inet.ip_address(), :inet.port_number(), 6}
          | {:error, term}
  def address_please(name, host, family) do
    cond do
      is_tuple(host) -> :inet.getaddr(host, family)
      selecting?() -> select(host, family)
      true -> dial(name, host, family)
    end
  end

  # Erlang first asks which protocol fits, and before OTP 28 it does so inside net_kernel, where nothing of ours may wait.
  defp selecting? do
    self() == Process.whereis(:net_kernel) or
      List.keymember?(elem(Process.info(self(), :current_stacktrace), 1), :select_mod, 1)
  end

  # The address is discarded: the process that sets up the connection asks again. It only matters whether there is one if
  # the VM has a protocol for each family.
  defp select(host, family) do
    [other] = [:inet, :inet6] -- [family]

    with {:ok, [[_, _ | _] | _]} <- :init.get_argument(:proto_dist),
         {:error, _} = error <- :inet.getaddr(host, family),
         {:ok, _} <- :inet.getaddr(host, other),
         do: error,
         else: (_fits -> {:ok, {0, 0, 0, 0}})
  end

  defp dial(name, host, family) do
    with {:ok, candidates, entry} <- Candidates.find(name, host, family),
         {place, port} <- Rotation.next(entry, {name, host, family}, candidates),
         {:ok, address} <- :inet.getaddr(place, family) do
      if port == :epmd, do: {:ok, address}, else: {:ok, address, port, @version}
    else
      :unheard -> :inet.getaddr(host, family)
      {:error, reason} -> {:error, reason}
      nil -> {:error, :ehostunreach}
    end
  end

  @doc false
  @spec install() :: :ok
  def install do
    # Erlang refuses to have both the flag and the parameter. Before OTP 27.2, it ignores the parameter.
    if :init.get_argument(:epmd_module) == :error and
         Application.get_env(:kernel, :epmd_module, :erl_epmd) == :erl_epmd,
       do: Application.put_env(:kernel, :epmd_module, __MODULE__, timeout: @controller_timeout),
       else: :ok
  catch
    :exit, {:timeout, _call} -> :ok
  end

  @doc false
  @spec uninstall() :: :ok
  def uninstall do
    needed? = Enum.any?(Directory.all(), &(&1.options.resolve and &1.strategy != self()))

    if Application.get_env(:kernel, :epmd_module) == __MODULE__ and not needed?,
      do: Application.delete_env(:kernel, :epmd_module, timeout: @controller_timeout),
      else: :ok
  catch
    :exit, {:timeout, _call} -> :ok
  end
end
