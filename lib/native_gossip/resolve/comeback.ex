defmodule NativeGossip.Resolve.Comeback do
  @moduledoc false
  # Lets a dial follow a node that comes back at another address.
  #
  # A node is *away* if it has left, was lost, or isn't heard. Applications still send to such a
  # node, and that dial may hang at its old address. If the node meanwhile comes back elsewhere,
  # Erlang may refuse its dial because ours is pending, and `global` waits for ours. When ours
  # fails at last, `global` cuts healthy connections.
  #
  # So the dial also watches for the node's heartbeats, and then tries the place that they show.

  alias NativeGossip.{Native, Otp}
  alias NativeGossip.Resolve.{Heard, Target}
  alias NativeGossip.Topology.{Distribution, Entry}
  alias NativeGossip.Util.Deadline

  @type outcome :: {:ok, Otp.endpoint()} | {:error, term}

  # In ms. The interval at which a dial looks for the node's heartbeats, and the time before its
  # first look.
  @watch_pause 200

  @doc """
  Calls `while_away` at once, and `once_heard` if the node's heartbeats arrive meanwhile. The
  first endpoint wins.

  If `while_away` fails while the node is still away, so does the dial. A call to a node that
  stays away therefore fails no later for being watched.
  """
  @spec race(Target.t(), (... -> outcome), (Entry.t(), Native.place() -> outcome)) :: outcome
  def race(target, while_away, once_heard) do
    calls = [fn -> try_old_place(target, while_away) end, fn -> watch(target, once_heard) end]

    # A call ends the race by returning `{:ok, outcome}`, even if that outcome is a failure. After
    # any other result, the other call goes on.
    case Deadline.first(calls, @watch_pause, Distribution.setup_time()) do
      {:ok, outcome} -> outcome
      {:error, _both_failed_or_late} -> {:error, :ehostunreach}
    end
  end

  defp try_old_place(target, while_away) do
    # `:gen_tcp` exits for some errors, such as a blackhole route. That must end the dial too.
    case Otp.or_else({:error, :ehostunreach}, while_away) do
      {:ok, _endpoint} = found -> {:ok, found}
      failure -> if Heard.current_place(target), do: :left_to_watch, else: {:ok, failure}
    end
  end

  defp watch(target, once_heard) do
    case Heard.find(target) do
      {entry, %{gone: false} = place} ->
        with {:ok, _endpoint} = found <- once_heard.(entry, place), do: {:ok, found}

      _still_away ->
        Process.sleep(@watch_pause)
        watch(target, once_heard)
    end
  end
end
