defmodule NativeGossip.Output.LegacyResultsTest do
  @moduledoc """
  During a rolling upgrade, a node prints what an older one returns. `dev/record_results.exs` made
  the recordings.
  """
  use ExUnit.Case, async: true

  alias NativeGossip.{ClusterMap, Finding, Peer, Status}
  alias NativeGossip.Doctor.Report
  alias NativeGossip.Output.Json

  @recordings Path.wildcard("test/support/released/*.etf")

  defp read(file), do: :erlang.binary_to_term(File.read!(file))

  for file <- @recordings do
    test "the results of #{Path.basename(file, ".etf")} can be printed" do
      %{status: status, peers: peers, report: report, map: map} = read(unquote(file))

      assert "#{status}" =~ ~r/^lan: 1 peer connected.*interface +lo.*1 undecryptable/s
      assert Json.encode(Status.to_map(status)) =~ ~s("node":"a@127.0.0.1")

      for text <- [
            Peer.table(peers),
            Enum.join(peers),
            Json.encode(Enum.map(peers, &Peer.to_map/1))
          ] do
        assert text =~ ~r/b@127.0.0.1.*c@127.0.0.1/s
      end

      for text <- [
            "#{report}",
            Report.json(report),
            Enum.join(report.findings),
            "#{map}",
            ClusterMap.html(map),
            ClusterMap.json(map),
            Enum.map_join(map.findings, &Finding.sentence/1)
          ] do
        assert text =~ "c@127.0.0.1" and text =~ "cookie"
      end

      assert "#{report}" =~ "heard b@127.0.0.1 from 127.0.0.1 on lo"
      for result <- [status, peers, report, map], do: refute(inspect(result) =~ "Inspect.Error")
    end
  end

  test "a status says nothing about the options that its version didn't report" do
    %{status: status} = read("test/support/released/316e1fe.etf")
    refute "#{status}" =~ ~r/^  (cluster|seeds|accepts|repairs) /m
  end
end
