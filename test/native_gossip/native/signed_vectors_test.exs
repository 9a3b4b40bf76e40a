defmodule NativeGossip.Native.SignedVectorsTest do
  @moduledoc """
  Two implementations of the trailer that know nothing of each other:
  `NativeGossip.Test.SignedHeartbeat` and the core, by its example `decode`.

  After a change of the vectors `WRITE_VECTORS=1` writes the file that
  `native/core/tests/packets.rs` reads.
  """
  use ExUnit.Case, async: true

  alias NativeGossip.Test.{Rust, SignedHeartbeat, SignedVectors}

  @moduletag :slow
  @moduletag :tmp_dir

  @vectors "native/core/tests/vectors"
  @ours Path.join(@vectors, "signed_elixir.json")
  @given Path.join(@vectors, "signed.json")

  test "the file of vectors is up to date" do
    if System.get_env("WRITE_VECTORS"), do: File.write!(@ours, SignedVectors.json())
    assert File.read!(@ours) == SignedVectors.json()
  end

  test "the core gives the expected verdict on each packet that Elixir signed", context do
    for scenario <- SignedVectors.all() do
      lines = for {at, packet, _} <- scenario.steps, do: [~s(#{at} ), Base.encode16(packet), ?\n]
      expected = for {_, _, expect} <- scenario.steps, do: expect
      assert Rust.decode(lines, options(scenario), context.tmp_dir) == expected, scenario.scenario
    end
  end

  test "Elixir verifies the given vectors, and finds their secret" do
    secrets = ["correct horse battery staple", "the secret before"]

    read =
      for packet <- packets(@given),
          cluster <- [nil, "production"],
          do: read(packet, secrets, cluster)

    counts = Enum.frequencies(read)
    # Those whose MAC is flipped, of another key or another form are among the rest.
    assert counts[{0, :sealed}] >= 40 and counts[{0, :plain}] >= 5 and counts[{1, :sealed}] >= 1
    assert counts[{nil, :sealed}] >= 5
  end

  defp read(packet, secrets, cluster) do
    case SignedHeartbeat.read(packet, secrets, cluster) do
      {:ok, _heartbeat, signed_by, form} -> {signed_by, form}
      {:error, _} -> :unreadable
    end
  end

  defp packets(file) do
    for [_, packet] <- Regex.scan(~r/"packet": "([0-9a-f]+)"/, File.read!(file)),
        do: Base.decode16!(packet, case: :lower)
  end

  defp options(scenario) do
    Enum.flat_map(scenario.secrets, &["--secret", &1]) ++
      if(scenario.cluster, do: ["--cluster", scenario.cluster], else: []) ++
      if(scenario.authentication == :required, do: ["--required"], else: []) ++
      if(scenario.seal, do: [], else: ["--no-seal"])
  end
end
