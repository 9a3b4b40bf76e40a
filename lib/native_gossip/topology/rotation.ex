defmodule NativeGossip.Topology.Rotation do
  @moduledoc false
  # Which of a node's candidates to dial: the one that worked, or else the next one. Anyone may dial, and Erlang doesn't
  # report the outcome. So a candidate counts as failed until there is a connection to its address.

  alias NativeGossip.Options.Address
  alias NativeGossip.Topology.{Candidates, Directory, Distribution}

  # After a failure, a candidate has to accept a TCP connection in this time, rather than cost Erlang's 7 s. That is
  # enough for one lost packet.
  @check_ms 1_200

  @doc "Returns nil if no candidate is worth an attempt."
  @spec next(Directory.entry(), {name :: charlist, host :: charlist, Address.family()}, [
          Candidates.t(),
          ...
        ]) ::
          Candidates.t() | nil
  def next(_entry, _node, [only]), do: only

  def next(entry, {name, host, family}, candidates) do
    record = {:dialled, "#{name}@#{host}"}
    {kept, failed} = Directory.get(entry, record) || {nil, []}
    [first | _] = candidates = Enum.sort_by(candidates, &rank(key(&1), kept, failed))

    chosen =
      if failed == [] or key(first) == kept, do: first, else: accepting(candidates, name, family)

    if chosen do
      keys = Enum.map(candidates, &key/1)
      failed = Enum.filter(failed -- [key(chosen)], &(&1 in keys)) ++ [key(chosen)]
      Directory.put_bounded(entry, record, {nil, failed})
    end

    chosen
  end

  @doc "Keeps the last candidate if the node is connected at its address."
  @spec connected(Directory.entry(), node) :: :ok | nil
  def connected(entry, node) do
    with {nil, failed} <- Directory.get(entry, {:dialled, "#{node}"}),
         {{address, _epmd?} = last, others} = List.pop_at(failed, -1),
         {peer, _port} when peer == address or is_list(address) <- Distribution.peer(node),
         do: Directory.put(entry, {:dialled, "#{node}"}, {last, others}),
         else: (_other -> nil)
  end

  # The port changes with each restart, which doesn't make a wrong address right.
  defp key({address, port}), do: {address, port == :epmd}

  defp rank(kept, kept, _failed), do: -2
  defp rank(key, _kept, failed), do: Enum.find_index(failed, &(&1 == key)) || -1

  defp accepting(candidates, name, family) do
    options = [max_concurrency: length(candidates), timeout: @check_ms, on_timeout: :kill_task]

    candidates
    |> Task.async_stream(&(accepts?(&1, name, family) && &1), options)
    |> Enum.find_value(fn {outcome, candidate} -> outcome == :ok && candidate end)
  end

  # The socket closes with its task.
  defp accepts?({address, :epmd}, name, family) do
    case Distribution.epmd_module().port_please(name, address) do
      {:port, port, _version} -> accepts?({address, port}, name, family)
      _unknown -> false
    end
  end

  defp accepts?({address, port}, _name, family),
    do: match?({:ok, _socket}, Distribution.connect(address, port, [family], :infinity))
end
