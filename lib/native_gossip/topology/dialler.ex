defmodule NativeGossip.Topology.Dialler do
  @moduledoc false
  # Finds the address and the port at which Erlang dials a node. It runs in the process that sets up the connection.
  #
  # Erlang's own way is always among those that are tried, and none of them waits long for another. So whatever Erlang can
  # dial alone still works as quickly. Nothing here waits for a topology's loop.

  alias NativeGossip.{Native, Otp}
  alias NativeGossip.Options.Address
  alias NativeGossip.Topology.{Deadline, Directory, Distribution, Entry, Hearsay, Route}

  @enforce_keys [:name, :host, :family]
  defstruct @enforce_keys

  @typedoc "The node `name@host`, and the family of the carrier."
  @type t :: %__MODULE__{name: charlist, host: charlist, family: Address.family()}

  # All times are in ms. On a LAN, one way has its outcome before the next one starts.
  @way_head_start 25

  # Enough for one lost packet, which must not take a connection out of its VPN.
  @address_head_start 1_200

  # A dead name server costs this much. Erlang's way still waits for it.
  @lookup_timeout 300

  # Between two rounds of questions for a node that `global` expects.
  @search_pause 25

  @doc "Returns `:erlang` if the node is left to Erlang."
  @spec find(t) :: {:ok, Otp.endpoint()} | :erlang | {:error, :eagain | :ehostunreach}
  def find(target) do
    case heard(target) do
      nil -> find_unheard(target)
      {entry, place} -> find_heard(target, entry, place)
    end
  end

  @doc "The topology with `resolve` that hears the node, and where."
  @spec heard(t) :: {Entry.t(), Native.place()} | nil
  def heard(target) do
    Directory.resolving()
    |> Enum.map(&{&1, Native.place(&1.native, node_name(target))})
    |> Enum.reject(fn {_entry, place} -> place == nil end)
    |> Enum.min_by(fn {_entry, place} -> doubts(place) end, fn -> nil end)
  end

  # Compared from left to right, and false is less than true.
  defp doubts(place), do: {place.gone, place.addresses == []}

  @doc "The address of the node's name, or nil if it doesn't resolve soon."
  @spec named_address(t) :: :inet.ip_address() | nil
  def named_address(target) do
    case Deadline.within(@lookup_timeout, fn -> :inet.getaddr(target.host, target.family) end) do
      {:ok, address} -> address
      {:error, _reason} -> nil
    end
  end

  defp find_heard(target, entry, place) do
    if Native.waiting?(entry.native) do
      # The peer would drop the older node that has this one's name.
      {:error, :eagain}
    else
      accepted = take_accepted(entry, target)
      ways = for way <- Route.ways(place), do: fn -> try_way(way, target, place, accepted) end

      case Deadline.first(ways, @way_head_start, Distribution.setup_time()) do
        {:ok, {address, _port} = endpoint} ->
          put_accepted(entry, target, address)
          {:ok, endpoint}

        {:error, _reason} ->
          {:error, :ehostunreach}
      end
    end
  end

  defp find_unheard(target) do
    if Directory.resolving() == [] or Node.list() == [] do
      :erlang
    else
      ways = [fn -> as_erlang(target) end, fn -> search_or_leave(target) end]

      case Deadline.first(ways, @way_head_start, Distribution.setup_time()) do
        {:ok, {_address, _port} = endpoint} -> {:ok, endpoint}
        _not_found -> :erlang
      end
    end
  end

  defp search_or_leave(target) do
    case search(target) do
      {:ok, endpoint} -> {:ok, endpoint}
      {:error, _reason} -> {:ok, :erlang}
    end
  end

  ## The ways

  defp try_way(:erlang, target, _place, _accepted) do
    case as_erlang(target) do
      {:ok, endpoint} -> check(endpoint, target)
      {:error, reason} -> {:error, reason}
    end
  end

  defp try_way(:heartbeats, target, place, accepted), do: by_place(target, place, accepted)
  defp try_way(:peers, target, _place, _accepted), do: search(target)

  defp as_erlang(target) do
    case :inet.getaddr(target.host, target.family) do
      {:ok, address} -> ask_epmd(address, target)
      {:error, reason} -> {:error, reason}
    end
  end

  defp by_place(target, place, accepted) do
    named = named_address(target)
    candidates = named |> Route.candidates(place, target.family) |> Route.demote(accepted, place)

    case candidates do
      # There is no other way, so a check would tell nothing.
      [{_address, port} = only] when named == nil and is_integer(port) and not place.gone ->
        {:ok, only}

      _several_or_doubtful ->
        checks = for candidate <- candidates, do: fn -> check(candidate, target) end
        Deadline.first(checks, @address_head_start, patience(place, candidates))
    end
  end

  # While we wait for a host that is gone, Erlang may turn down the dial of the node that replaces it.
  defp patience(%{gone: true}, candidates), do: @address_head_start * length(candidates)
  defp patience(%{gone: false}, _candidates), do: :infinity

  # `global` dials each node that a peer has, often before its first heartbeat arrives or any peer knows where it is.
  defp search(target) do
    case search_once(target) do
      {:ok, endpoint} -> {:ok, endpoint}
      {:error, _reason} -> search_again(target)
    end
  end

  defp search_once(target) do
    case by_new_heartbeat(target) do
      {:ok, endpoint} -> {:ok, endpoint}
      {:error, _reason} -> Hearsay.ask(node_name(target), &by_place(target, &1, nil))
    end
  end

  defp search_again(target) do
    if Otp.global_expects?(String.to_existing_atom(node_name(target))) do
      Process.sleep(@search_pause)
      search(target)
    else
      {:error, :not_found}
    end
  end

  defp by_new_heartbeat(target) do
    case heard(target) do
      {_entry, %{gone: false} = place} -> by_place(target, place, nil)
      _unheard_or_gone -> {:error, :unheard}
    end
  end

  ## Checks

  defp ask_epmd(address, target) do
    case Otp.epmd_module().port_please(target.name, address) do
      {:port, port, _version} -> {:ok, {address, port}}
      _unknown -> {:error, :noport}
    end
  end

  defp check({address, :epmd}, target) do
    case ask_epmd(address, target) do
      {:ok, endpoint} -> check(endpoint, target)
      {:error, reason} -> {:error, reason}
    end
  end

  # Many hosts resolve unknown names to the loopback, where this node has the same name and maybe the same port.
  defp check(endpoint, target) do
    if Distribution.own_listener?(endpoint),
      do: {:error, :own_listener},
      else: connect(endpoint, target)
  end

  defp connect(endpoint, target) do
    case Distribution.connect(
           endpoint,
           Distribution.connect_options() ++ [target.family],
           :infinity
         ) do
      {:ok, _socket} -> {:ok, endpoint}
      {:error, reason} -> {:error, reason}
    end
  end

  ## The address that the last dial went to

  defp take_accepted(entry, target) do
    case :ets.take(entry.dials, node_name(target)) do
      [{_node, address}] -> address
      [] -> nil
    end
  rescue
    # The strategy has just stopped.
    ArgumentError -> nil
  end

  defp put_accepted(entry, target, address) do
    if :ets.info(entry.dials, :size) >= entry.options.max_peers do
      :ets.delete_all_objects(entry.dials)
    end

    :ets.insert(entry.dials, {node_name(target), address})
  rescue
    ArgumentError -> false
  end

  defp node_name(target), do: "#{target.name}@#{target.host}"
end
