defmodule NativeGossip.Resolve.SelectionTest do
  use ExUnit.Case, async: true

  alias NativeGossip.Dev.Beam
  alias NativeGossip.Test.Connecting

  setup do
    %{beam: Beam.start_link(applications: [:native_gossip])}
  end

  # Takes the first step of a dial over IPv4, with a search that always succeeds. Returns its
  # result, and the priority that its process has afterwards.
  defp check(beam, host) do
    step = """
    target = NativeGossip.Resolve.Target.new("app", host, :inet)
    result = NativeGossip.Resolve.Selection.check(target, fn -> {:ok, {127, 0, 0, 1}} end)
    {result, Process.info(self(), :priority)}
    """

    {outcome, _binding} = Beam.call(beam, Code, :eval_string, [step, [host: host]])
    outcome
  end

  # With a carrier of the user's own, the step is that of older releases of OTP.
  for protocol <- [~c"inet_tcp", ~c"sidecar"] do
    test "with #{protocol}, the step runs at the priority of a dial", %{beam: beam} do
      Connecting.pretend_protocols(beam, [unquote(protocol)])
      assert check(beam, "127.0.0.1") == {:ok, {:priority, :max}}
    end

    test "#{protocol} leaves an IPv6 host to another protocol, if there is one", %{beam: beam} do
      Connecting.pretend_protocols(beam, [unquote(protocol), ~c"inet6_tcp"])
      assert {{:error, :nxdomain}, _priority} = check(beam, "::1")
      assert {:ok, _priority} = check(beam, "127.0.0.1")

      Connecting.pretend_protocols(beam, [unquote(protocol)])
      assert {:ok, _priority} = check(beam, "::1")
    end
  end
end
