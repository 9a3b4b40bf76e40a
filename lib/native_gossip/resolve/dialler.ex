defmodule NativeGossip.Resolve.Dialler do
  @moduledoc false
  # Finds the address and the port at which Erlang dials a node. It runs in the process that sets
  # up the connection.
  #
  # It races several *ways* to find them (`t:Route.way/0`). One is always Erlang's own, which
  # resolves the host name and asks epmd, and no way waits long for another. So a node that Erlang
  # can dial without help is still reached as quickly. There are two exceptions: a TLS dial that
  # would cross the peer's own waits, and a route that seems sure isn't raced.
  #
  # In two cases, a dial goes to a node's old port and fails. In both, the node is back on another
  # port, without heartbeats:
  #
  #   * Another node has taken the old port, and epmd takes longer than the lead of Erlang's way.
  #   * The node still counts as heard: it was killed while it wasn't connected, or a last
  #     heartbeat arrived after its connection had closed, which `System.halt/1` can cause. That
  #     ends when it counts as silent, or with one failed attempt of the strategy if the old port
  #     is free.
  #
  # A node is *heard* if its heartbeats arrive here. Its *place* is what they say about its
  # addresses and its port (`t:Native.place/0`). Nothing here waits for a topology's loop.

  alias NativeGossip.{Native, Otp}
  alias NativeGossip.Resolve.{Hearsay, Route}
  alias NativeGossip.Topology.{Deadline, Directory, Distribution, Entry}
  alias NativeGossip.Util.Address

  @enforce_keys [:name, :host, :family]
  defstruct @enforce_keys

  @typedoc "The node `name@host`, and the family of the carrier."
  @type t :: %__MODULE__{name: charlist, host: charlist, family: Address.family()}

  # All times are in ms. On a LAN, one way has its outcome before the next one starts.
  @way_head_start 25

  # The rounds of the scheduler that Erlang's way waits for at most: three for the resolver, and
  # two for `:init`.
  @erlang_yields 5

  # The first address may be inside a VPN. It gets enough time to resend a lost packet before the
  # next one is tried.
  @address_head_start 1_200

  # If the name server is dead, the ways start after this time. Erlang's keeps waiting for it.
  @lookup_timeout 300

  # Between two rounds of questions for a node that `global` expects.
  @search_pause 25

  # How often a dial that waits for its peer's checks that one is still to come. A node that joins
  # may have many such dials.
  @introduction_pause 200

  @doc """
  Returns the endpoint to dial, or `:erlang` if Erlang should resolve the name and ask epmd as
  usual.
  """
  @spec find(t) :: {:ok, Otp.endpoint()} | :erlang | {:error, :eagain | :ehostunreach}
  def find(target) do
    case heard(target) do
      nil -> find_unheard(target)
      {entry, place} -> find_heard(target, entry, place)
    end
  end

  @doc "The topology with `resolve` that hears the node, and the place that it has for it."
  @spec heard(t) :: {Entry.t(), Native.place()} | nil
  def heard(target) do
    Directory.resolving()
    |> Enum.map(&{&1, Native.place(&1.native, node_name(target))})
    |> Enum.reject(fn {_entry, place} -> place == nil end)
    |> Enum.min_by(fn {_entry, place} -> rank(place) end, fn -> nil end)
  end

  # The lowest rank wins, and false is less than true. So prefer a place that isn't gone, then one
  # with proven addresses.
  defp rank(place), do: {place.gone, place.addresses == []}

  @doc "The address of the node's name, or nil if it doesn't resolve soon."
  @spec named_address(t) :: :inet.ip_address() | nil
  def named_address(target), do: target |> look_up() |> address_or_nil()

  defp look_up(target), do: resolve(target, @lookup_timeout)

  # Erlang would pass even an address to the resolver of the OS.
  defp resolve(target, timeout) do
    with {:error, _a_name} <- parse(target) do
      Deadline.within(timeout, fn -> :inet.getaddr(target.host, target.family) end)
    end
  end

  defp parse(%{family: :inet, host: host}), do: :inet.parse_ipv4strict_address(host)
  defp parse(%{family: :inet6, host: host}), do: :inet.parse_ipv6strict_address(host)

  defp address_or_nil({:ok, address}), do: address
  defp address_or_nil({:error, _reason}), do: nil

  defp find_heard(target, entry, place) do
    cond do
      Native.waiting?(entry.native) ->
        # An older node has this node's name. If we connected, the peer would drop its connection
        # to that node.
        {:error, :eagain}

      outranked?(target) ->
        patience = div(2 * Distribution.setup_time(), 3)
        _gone_or_late = Deadline.within(patience, fn -> wait_while_expected(target) end)
        {entry, place} = heard(target) || {entry, place}
        choose(target, entry, place)

      true ->
        choose(target, entry, place)
    end
  end

  # When `global` introduces two nodes, both dial, and Erlang drops the dial of the lesser name.
  # With TLS, it only does that after the handshake, which doubles the work of a node that joins.
  # So the lesser name waits, and Erlang ends this process when the peer's dial arrives.
  defp outranked?(target) do
    String.ends_with?(Distribution.proto_dist(), "_tls") and
      Atom.to_string(node()) < node_name(target) and
      expected?(target)
  end

  # `global` stops expecting a peer once another node has lost it. No dial will come from there
  # then. No node reports that if all of the peer's peers die with it, or with
  # `prevent_overlapping_partitions false`.
  defp wait_while_expected(target) do
    Process.sleep(@introduction_pause)
    if expected?(target), do: wait_while_expected(target), else: :ok
  end

  defp expected?(target), do: Otp.Global.expects?(String.to_existing_atom(node_name(target)))

  defp choose(target, entry, place), do: sure_or(target, place, &race(target, entry, place, &1))

  # Only a route that isn't sure is checked. `check` gets the result of the lookup.
  defp sure_or(target, place, check) do
    lookup = look_up(target)
    with :unsure <- Route.sure(lookup, place, target.family), do: check.(lookup)
  end

  defp race(target, entry, place, lookup) do
    accepted = take_accepted(entry, target)

    ways =
      Enum.map(Route.ways(place), fn
        :erlang -> fn -> by_epmd(target, lookup) end
        :heartbeats -> fn -> by_heartbeats(target, place, lookup, accepted) end
        :peers -> fn -> search(target) end
      end)

    case Deadline.first(ways, @way_head_start, Distribution.setup_time()) do
      {:ok, {address, _port} = endpoint} ->
        put_accepted(entry, target, address)
        {:ok, endpoint}

      {:error, _reason} ->
        # One failed check of a node that is gone is enough. Until it is heard again, dials fail
        # as quickly as Erlang's.
        :ok = Native.forget_if_gone(entry.native, node_name(target))
        {:error, :ehostunreach}
    end
  end

  # Only connected nodes can say where an unheard node is.
  defp find_unheard(target) do
    if Node.list() == [] or not may_ask_peers?() do
      :erlang
    else
      ways = [fn -> as_erlang(target) end, fn -> search_or_end_race(target) end]

      case Deadline.first(ways, @way_head_start, Distribution.setup_time()) do
        {:ok, {_address, _port} = endpoint} -> {:ok, endpoint}
        _not_found -> :erlang
      end
    end
  end

  # A VM that is shutting down may still work for long after its topology has stopped. Meanwhile,
  # its `global` has to dial each node that joins, or that node never finishes its start.
  defp may_ask_peers?, do: Directory.resolving() != [] or Distribution.stopping?()

  # A failed search returns `:ok` too. That ends the race, and Erlang then looks for the node by
  # itself.
  defp search_or_end_race(target) do
    case search(target) do
      {:ok, endpoint} -> {:ok, endpoint}
      {:error, _reason} -> {:ok, :erlang}
    end
  end

  ## The ways

  defp by_epmd(target, {:ok, address}), do: check({address, :epmd}, target)

  defp by_epmd(target, {:error, :timeout}) do
    with {:ok, address} <- resolve(target, :infinity), do: check({address, :epmd}, target)
  end

  defp by_epmd(_target, {:error, reason}), do: {:error, reason}

  defp as_erlang(target) do
    with {:ok, address} <- resolve(target, :infinity), do: ask_epmd(address, target)
  end

  # Another node may have the port of one that is gone. So that port must not overtake Erlang's
  # way, unless this has no address.
  defp by_heartbeats(target, place, lookup, accepted) do
    if place.gone and lookup != {:error, :nxdomain}, do: let_erlang_lead()
    by_place(target, place, address_or_nil(lookup), accepted)
  end

  # Erlang's way waits for processes of normal priority. On an overloaded node, its head start
  # only begins after that.
  defp let_erlang_lead do
    priority = Process.flag(:priority, :normal)
    for _yield <- 1..@erlang_yields, do: :erlang.yield()
    Process.flag(:priority, priority)
    Process.sleep(@way_head_start)
  end

  defp by_place(target, place, named, accepted) do
    candidates = named |> Route.candidates(place, target.family) |> Route.demote(accepted, place)
    checks = for candidate <- candidates, do: fn -> check(candidate, target) end
    Deadline.first(checks, @address_head_start, checks_timeout(place, candidates))
  end

  # While our dial waits for a host that is gone, Erlang may turn down the dial of the node that
  # replaces it. So the checks of such a host give up soon.
  defp checks_timeout(%{gone: true}, candidates), do: @address_head_start * length(candidates)
  defp checks_timeout(%{gone: false}, _candidates), do: :infinity

  # `global` dials each node that a peer is connected to, often before any peer can give us its
  # address. If that dial fails, `global` cuts other connections. So the search repeats for as
  # long as `global` expects the node. There is none for other nodes: a call to one that is gone
  # would wait for all peers, including frozen ones.
  defp search(target) do
    if expected?(target) do
      with {:error, _unheard} <- by_new_heartbeat(target),
           {:error, _unknown} <- by_hearsay(target) do
        Process.sleep(@search_pause)
        search(target)
      end
    else
      {:error, :not_found}
    end
  end

  # Erlang's way already runs beside the search. Racing it here too would make the next round wait
  # for the name server.
  defp by_new_heartbeat(target) do
    case heard(target) do
      {_entry, %{gone: false} = place} ->
        sure_or(target, place, &by_place(target, place, address_or_nil(&1), nil))

      _unheard_or_gone ->
        {:error, :unheard}
    end
  end

  defp by_hearsay(target) do
    Hearsay.ask(node_name(target), &by_place(target, &1, named_address(target), nil))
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

  # Many hosts resolve unknown names to the loopback. There, this node may have the peer's port,
  # or the same name in epmd. So an open port doesn't count if it is our own.
  defp check(endpoint, target) do
    if Distribution.own_listener?(endpoint) do
      {:error, :own_listener}
    else
      connect(endpoint, target)
    end
  end

  # Only tests that the port is open. `Deadline` limits the time, and the socket closes with its
  # process.
  defp connect(endpoint, target) do
    options = Distribution.connect_options() ++ [target.family]

    case Distribution.connect(endpoint, options, :infinity) do
      {:ok, _socket} -> {:ok, endpoint}
      {:error, reason} -> {:error, reason}
    end
  end

  ## The address that accepted the last dial, for `Route.demote/3`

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

  defp node_name(target), do: List.to_string([target.name, ?@, target.host])
end
