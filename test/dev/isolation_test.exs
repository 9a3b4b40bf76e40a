defmodule NativeGossip.Dev.IsolationTest do
  use ExUnit.Case, async: true

  alias NativeGossip.Dev.{Beam, Inside, Isolation}

  defp start_run(environment) do
    beam = Beam.start_link(applications: [])
    :ok = Beam.call(beam, System, :put_env, [environment])
    :ok = Beam.call(beam, Isolation, :setup, [])
    beam
  end

  test "each run has another cookie, which its nodes get" do
    beam = start_run([])
    assert Beam.call(beam, Isolation, :cookie, []) != Isolation.cookie()

    :ok = Beam.call(beam, Inside, :become, [:"n@127.0.0.1"])
    assert Beam.call(beam, Node, :get_cookie, []) == String.to_atom(Isolation.cookie())

    assert_raise RuntimeError, ~r/must not be a node/, fn ->
      Beam.call(beam, Isolation, :setup, [])
    end
  end

  test "of the user's settings, nodes only inherit the emulator's flags" do
    removed = ~w(GOSSIP_SECRET RELEASE_COOKIE ERL_EPMD_ADDRESS ERL_EPMD_PORT ERL_INETRC)
    flags = {"ERL_FLAGS", "-setcookie a+b +JMsingle true -kernel inet_dist_use_interface any +Bd"}
    beam = start_run([flags | Enum.map(removed, &{&1, "1"})])

    environment = Beam.call(beam, System, :get_env, [])
    assert Map.take(environment, removed) == %{}
    assert environment["ERL_FLAGS"] == "+JMsingle true +Bd"
  end

  test "a node outside a namespace can have neither a fixed cookie nor the user's" do
    for cookie <- ["known", nil] do
      assert_raise ArgumentError, ~r/namespace/, fn -> Beam.start_link(cookie: cookie) end
    end
  end
end
