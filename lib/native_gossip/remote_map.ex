defmodule NativeGossip.RemoteMap do
  @moduledoc false
  # Asks another node for the data of its map, for the Mix task and the dashboard. They assemble
  # the map themselves, because that node may run another version.
  #
  # `patience` is the time in ms that a call may take, besides the time for the survey. An error
  # is a sentence without its full stop.

  alias NativeGossip.ClusterMap.Survey
  alias NativeGossip.Options.Enabled
  alias NativeGossip.Util.Crash

  @enabled [:native_gossip, :enabled]

  @doc "The names of a node's topologies. It is an error if discovery is turned off there."
  @spec topologies(node, patience :: pos_integer) :: {:ok, [term]} | {:error, String.t()}
  def topologies(node, patience) do
    with {:ok, []} <- call(node, NativeGossip, :topologies, [], patience),
         {:ok, setting} <- call(node, Application, :get_env, @enabled, patience) do
      if Enabled.enabled?(setting),
        do: {:ok, []},
        else: {:error, "#{node} runs no topology of native_gossip. #{Enabled.explanation()}"}
    else
      {:ok, running} -> {:ok, Enum.uniq(Enum.map(running, &elem(&1, 0)))}
      {:error, sentence} -> {:error, sentence}
    end
  end

  @doc "A survey of a node's topology, for `ClusterMap.assemble/3`."
  @spec survey(node, topology :: term, timeout :: pos_integer, patience :: pos_integer) ::
          {:ok, Survey.t()} | {:error, String.t()}
  def survey(node, topology, timeout, patience),
    do: call(node, Survey, :take, [topology, timeout], timeout + patience)

  defp call(node, module, function, arguments, timeout) do
    {:ok, :erpc.call(node, module, function, arguments, timeout)}
  catch
    :error, {:exception, :undef, _stack} ->
      {:error, "#{node} doesn't have native_gossip"}

    :error, {:exception, reason, stack} ->
      {:error, "#{node} couldn't draw the map: #{Crash.format(:error, reason, stack)}"}

    :exit, {_exception_or_signal, reason} ->
      {:error, "#{node} couldn't draw the map: #{Crash.format(:exit, reason, [])}"}

    :error, {:erpc, _timeout_or_noconnection} ->
      {:error, "#{node} doesn't answer"}
  end
end
