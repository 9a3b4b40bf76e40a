defmodule NativeGossip.Docs.HandlersTest do
  @moduledoc "The handlers in the docs of `NativeGossip.Telemetry` work as they stand there."
  use ExUnit.Case

  alias NativeGossip.Topology.Event

  setup_all do
    {:docs_v1, _, _, _, %{"en" => docs}, _, _} = Code.fetch_docs(NativeGossip.Telemetry)
    for [code] <- Regex.scan(~r/^    defmodule .*?^    end$/ms, docs), do: Code.eval_string(code)
    :ok
  end

  defp lose(reason, logged?),
    do: Event.emit(:lan, {:peer_disconnected, %{node: "b@h", reason: reason, logged: logged?}})

  @tag :capture_log
  test "one counts each loss, but no goodbye" do
    losses = apply(MyApp.Losses, :attach, [])
    on_exit(fn -> :telemetry.detach(MyApp.Losses) end)
    for reason <- [:left, :connection_closed], logged? <- [true, false], do: lose(reason, logged?)
    assert :counters.get(losses, 1) == 2
  end

  test "the other writes a line wherever our log would" do
    on_exit(&NativeGossip.Telemetry.attach_log/0)
    on_exit(fn -> :telemetry.detach(MyApp.ClusterLog) end)
    :ok = apply(MyApp.ClusterLog, :attach, [])
    log = ExUnit.CaptureLog.capture_log(fn -> Enum.each([true, false], &lose(:left, &1)) end)
    assert [["cluster: disconnected from"]] = Regex.scan(~r/\S+ disconnected from/, log)
  end
end
