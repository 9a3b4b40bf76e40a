defmodule NativeGossip.Options.KeysTest do
  @moduledoc "Options beside a topology's `config`, which libcluster doesn't pass on."
  use NativeGossip.Test.StrategyCase

  alias NativeGossip.Doctor.Plan
  alias NativeGossip.Options.Keys

  setup do
    before = Application.get_env(:libcluster, :topologies)
    on_exit(fn -> configure(before) end)
  end

  defp configure(topologies), do: Application.put_env(:libcluster, :topologies, topologies)

  defp misplaced(topologies, config) do
    configure(topologies)
    for {:option_warning, %{option: option}} <- Keys.misplaced(:lan, config), do: option
  end

  test "the log, the status, the map and the doctor name a misplaced secret, but don't show it",
       %{port: port} do
    configure(hd(topologies(port, [secret: nil], secret: "hunter2")))
    start(port, secret: nil)

    assert_receive {:line, :warning, "[misplaced_option] the option :secret " <> _ = line}
    refute line =~ "hunter2"

    for result <- [NativeGossip.status(:lan), NativeGossip.map(:lan)] do
      assert line in Enum.map(result.findings, &NativeGossip.Finding.sentence/1)
    end

    assert Plan.new!([], NativeGossip.Strategy).warnings ==
             [option_warning: %{warning: :misplaced_option, option: :secret}]
  end

  test "each protective option gets a warning, unless config has the same value" do
    options = [secret: "new", authentication: :required, allow: "a@*", cluster: "a", seal: false]

    assert misplaced([lan: options], []) == Keyword.keys(options)
    assert misplaced(%{lan: options}, []) == Keyword.keys(options)
    assert misplaced([lan: options], Keyword.put(options, :secret, "old")) == [:secret]
    assert misplaced([lan: options], options) == []
  end

  test "other keys, other topologies and configs of any other shape get no warning" do
    for topologies <- [
          [lan: [port: 4000, secret: nil]],
          [wan: [secret: "new"]],
          [lan: :off],
          [:lan],
          :none,
          nil
        ] do
      assert misplaced(topologies, []) == []
    end
  end
end
