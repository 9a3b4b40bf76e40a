defmodule NativeGossip.SingletonTest do
  @moduledoc "The example of `docs/operations.md`, as it stands there, on three hosts."
  use NativeGossip.Test.LanCase

  alias NativeGossip.Dev.{Await, Beam, Inside, Lan, Mesh}
  alias NativeGossip.Test.{Global, Manual}

  @page "docs/operations.md"

  @worker """
  defmodule MyApp.Worker do
    use GenServer
    def init([]), do: {:ok, Process.register(self(), :worker)}
  end
  """

  setup %{network: network} do
    env = [{"GOSSIP_SECRET", "the secret of this test"}]
    beams = for n <- 1..3, do: Lan.room(Lan.host(network, n), env: env)

    code = @worker <> Manual.block(@page, "lib/my_app/singleton.ex")
    Beam.call_all(beams, Code, :compile_string, [code])
    children = Manual.block(@page, "lib/my_app/application.ex")
    {children, _binding} = Beam.call(hd(beams), Code, :eval_string, [children])

    Beam.call_all(beams, Inside, :start_application, [children])
    Mesh.await(beams)
    %{beams: beams, owner: await_single(beams)}
  end

  defp await_single(beams) do
    look = fn ->
      running = Enum.filter(beams, &Beam.call(&1, Process, :whereis, [:worker]))
      {running, beams |> Enum.map(&Global.owner(&1, MyApp.Worker)) |> Enum.uniq()}
    end

    single? = &match?({[%{name: name}], [name]}, &1)
    {[owner], _names} = Await.until("one runs, and has the name", look, single?)
    owner
  end

  test "another node takes over when the owner dies", %{beams: beams, owner: owner} do
    Process.unlink(owner.peer)
    Beam.kill(owner)
    assert await_single(beams -- [owner]) != owner
  end

  test "an owner that has lost its name stops", %{beams: beams, owner: owner} do
    [other | _] = beams -- [owner]
    {:ok, usurper} = Beam.call(other, GenServer, :start, [MyApp.Worker, []])
    :yes = Beam.call(other, :global, :re_register_name, [MyApp.Worker, usurper])
    assert await_single(beams) == other

    # It is on standby again.
    Enum.each(beams -- [owner], &Beam.stop/1)
    assert await_single([owner]) == owner
  end
end
