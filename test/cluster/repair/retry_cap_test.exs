defmodule NativeGossip.Cluster.Repair.RetryCapTest do
  @moduledoc "During an outage, TCP tries again every second. Erlang's ticks never time out here."
  use NativeGossip.Test.LanCase, skip: NativeGossip.Test.Requirement.retry_cap()

  alias NativeGossip.Dev.{Await, Beam, Inside, Lan, Mesh, Namespace, Network}
  alias NativeGossip.Dev.Network.Interface
  alias NativeGossip.Test.Load
  alias NativeGossip.Repair.{RetryCap, TcpInfo}
  alias NativeGossip.Topology.Distribution

  @untouched {0, 120_000}

  # Linux gives up on a socket with nothing but the cap after 15 tries.
  @too_many 17

  setup %{network: network} do
    %{hosts: Enum.map(1..2, &Lan.host(network, &1))}
  end

  defp connect(hosts) do
    [one, other] = beams = Enum.map(hosts, &Lan.beam(&1, args: ~w(-kernel net_ticktime 3600)))
    Enum.each(beams, &Lan.join(&1, []))
    Mesh.await(beams)
    Lan.count_losses(one)
    Load.stream(one, other)
    beams
  end

  defp on_socket(beam, code) do
    socket = "[socket] = Map.values(#{inspect(Distribution)}.sockets(Node.list()))\n"
    elem(Beam.call(beam, Code, :eval_string, [socket <> code]), 0)
  end

  defp raw(beam, option, size) do
    {:ok, [{:raw, _, _, value}]} =
      on_socket(beam, ":inet.getopts(socket, [{:raw, 6, #{option}, #{size}}])")

    value
  end

  defp settings(beam) do
    [<<timeout::32-native>>, <<cap::32-native>>] = Enum.map([18, 44], &raw(beam, &1, 4))
    {timeout, cap}
  end

  defp await_info(beam, what, accept?) do
    Await.until(what, fn -> TcpInfo.parse(raw(beam, 11, 76)) end, accept?)
  end

  test "a socket only has the cap during an outage, and survives it", context do
    [one, _other] = beams = connect(context.hosts)
    assert settings(one) == @untouched

    # Without the cap, this many tries would take a quarter of an hour.
    Network.split(context.network, tl(context.hosts))
    await_info(one, "it has tried often", &(&1.retransmits >= @too_many))

    Network.heal(context.network, tl(context.hosts))
    Mesh.await_answers(beams)
    assert Lan.losses(one) == []
    Await.until("the cap is lifted", fn -> settings(one) end, &(&1 == @untouched))
  end

  test "a socket without a route survives too", %{hosts: [host, _] = hosts} do
    [one, _other] = beams = connect(hosts)
    Namespace.ip(host.enter, ["address flush dev eth0"])
    await_info(one, "that has lasted", &(&1.answered_ms >= 1_000 * @too_many + 3_000))

    Interface.add_address(host)
    Mesh.await_answers(beams)
    assert Lan.losses(one) == []
  end

  test "a socket is capped although /proc/sys is hidden, until its topology stops", context do
    [host, other_host] = context.hosts
    hide = ~S(mount -t proc -o subset=pid proc /proc && exec "$@")
    hardened = %{host | enter: host.enter ++ ["unshare", "--mount", "sh", "-c", hide, "sh"]}
    [one, _other] = connect([hardened, other_host])
    assert Lan.status(one).repair_limits == []

    Network.split(context.network, tl(context.hosts))
    Await.until("it is capped", fn -> settings(one) end, &match?({_timeout, 1_000}, &1))

    Beam.call(one, Inside, :stop_cluster, [])
    Await.until("the cap is lifted", fn -> settings(one) end, &(&1 == @untouched))
    Beam.kill(one)
  end

  test "a cap ends with its connection", %{hosts: [host, gone] = hosts} = context do
    [one, other] = beams = Enum.map(hosts, &Lan.beam(&1, args: ~w(-kernel net_ticktime 3600)))
    Enum.each(beams, &Lan.join(&1, []))
    Mesh.await(beams)
    Network.split(context.network, [gone])
    Beam.call(one, Kernel, :send, [{:nobody, other.name}, :last_message])
    Await.until("it is capped", fn -> settings(one) end, &match?({_timeout, 1_000}, &1))

    assert Beam.call(one, Node, :disconnect, [other.name])
    closed = fn -> Namespace.read(host.enter, ~w(ss -Htni state fin-wait-1)) end
    Await.until("its pauses grow again", closed, &(&1 =~ ~r/ rto:([2-9]\d{3}|\d{5})/))
  end

  test "the user's own settings stay", context do
    [one, _other] = connect(context.hosts)
    Beam.call(one, Inside, :stop_cluster, [])
    Network.split(context.network, tl(context.hosts))
    await_info(one, "it retransmits", &(&1.retransmits > 0))

    adjusted = fn {timeout, cap}, keepalive? ->
      options = [
        {:raw, 6, 18, <<timeout::32-native>>},
        {:raw, 6, 44, <<cap::32-native>>},
        keepalive: keepalive?
      ]

      :ok = on_socket(one, ":inet.setopts(socket, #{inspect(options)})")

      on_socket(one, """
      alias NativeGossip.Repair.RetryCap
      {:ok, capped} = RetryCap.settings()
      cap = RetryCap.adjust(nil, socket, NativeGossip.Otp.socket(socket), capped)
      RetryCap.lift(cap)
      cap != nil
      """)
    end

    for own <- [{600_000, 120_000}, {0, 30_000}, {600_000, 1_000}] do
      refute adjusted.(own, false)
      assert settings(one) == own
    end

    refute adjusted.(@untouched, true)
    assert adjusted.(@untouched, false)
    Beam.kill(one)
  end

  test "the timeout follows tcp_retries2, and there is no cap if that is lowered", %{
    hosts: [host, _]
  } do
    beam = Lan.beam(host)

    [{:ok, {usual, _}}, {:ok, {raised, _}}, _lowered] =
      for retries <- [15, 20, 8] do
        command = "echo #{retries} >/proc/sys/net/ipv4/tcp_retries2"
        Namespace.run(host.enter, ["sh", "-c", command])

        Beam.call(beam, RetryCap, :settings, [])
      end

    assert usual >= 925_000 and raised >= usual + 5 * 120_000

    Lan.join(beam, [])
    assert %{repairs_off: [], repair_limits: [:tcp_tuned]} = Lan.status(beam)
  end

  test "a long round trip gets no cap" do
    info = %TcpInfo{retransmits: 2, probes: 0, sent_ms: 0, answered_ms: 0, timeout_ms: 5}
    assert RetryCap.suits?(info)
    refute RetryCap.suits?(%{info | timeout_ms: 900})
  end
end
