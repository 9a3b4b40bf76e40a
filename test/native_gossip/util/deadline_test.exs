defmodule NativeGossip.Util.DeadlineTest do
  use ExUnit.Case, async: true

  alias NativeGossip.Util.Deadline

  # A call that returns what the test sends it.
  defp call(name) do
    test = self()

    fn ->
      send(test, {name, self()})
      receive do: (result -> result)
    end
  end

  defp race(head_start) do
    calls = [call(:first), call(:second)]
    Task.async(fn -> Deadline.first(calls, head_start, :infinity) end)
  end

  test "a failure starts the next call at once" do
    race = race(:infinity)
    assert_receive {:first, first}
    send(first, :error)
    assert_receive {:second, second}
    send(second, :error)
    assert {:error, _} = Task.await(race, :infinity)
  end

  test "a slow call can still win after the later ones have failed" do
    race = race(0)
    assert_receive {:second, second}
    send(second, :error)
    assert_receive {:first, first}
    send(first, {:ok, :slow})
    assert Task.await(race, :infinity) == {:ok, :slow}
  end

  test "any call can end the race with a failure" do
    race = race(0)
    assert_receive {:second, _still_running}
    assert_receive {:first, first}
    send(first, {:halt, {:error, :hopeless}})
    assert Task.await(race, :infinity) == {:error, :hopeless}
  end

  test "the calls end with the race, and with its caller" do
    for finish <- [
          fn _race, pid -> send(pid, {:ok, 1}) end,
          fn race, _ -> Task.shutdown(race, :brutal_kill) end
        ] do
      race = race(0)
      assert_receive {:first, first}
      assert_receive {:second, second}
      monitor = Process.monitor(first)
      finish.(race, second)
      assert_receive {:DOWN, ^monitor, _, _, _}
    end
  end
end
