for carrier <- [:tcp, :tls] do
  defmodule Module.concat(
              NativeGossip.Cluster.Application.LikePlainErlangTest,
              String.upcase("#{carrier}")
            ) do
    @moduledoc """
    Everyday actions have the same outcomes, and deliver the same messages, with the child as
    without it.
    """
    use NativeGossip.Test.LanCase

    alias NativeGossip.Dev.Everyday

    @moduletag :tmp_dir

    # A dial that fails never gets as far as TLS, so one such fate is enough with it.
    for fate <- Everyday.fates(), carrier == :tcp or fate not in [:killed, :unknown] do
      test "with a peer that is #{fate}", %{network: network, tmp_dir: folder} do
        arguments = [unquote(fate), unquote(carrier), folder]

        [child, erlang] =
          [:child, :erlang]
          |> Enum.map(&Task.async(Everyday, :run, [network, &1 | arguments]))
          |> Task.await_many(:infinity)

        assert outcomes(child) == outcomes(erlang)
        delivered = unquote(if fate in [:up, :slow, :frozen], do: 1, else: 0)

        assert [disconnect: {_, ^delivered}, stop: {_, ^delivered}] =
                 Enum.take(outcomes(child), -2)
      end
    end

    defp outcomes(results), do: for({action, outcome, _ms} <- results, do: {action, outcome})
  end
end
