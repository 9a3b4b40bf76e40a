defmodule NativeGossip.Otp.HostsFileTest do
  use ExUnit.Case, async: true

  alias NativeGossip.Otp.HostsFile

  @moduletag :tmp_dir

  defp write(%{tmp_dir: folder}, text),
    do: tap(Path.join(folder, "hosts"), &File.write!(&1, text))

  test "a name counts as a whole word, in any case, on each of its lines", context do
    file =
      write(context, """
      10.0.0.1 kitchen.lan Kitchen# the first
      \t10.0.0.2\tkitchen\r
      fd00::3 kitchen
      10.0.0.4 kitchenette old-kitchen kitchen-lan
      10.0.0.5 garage # not the kitchen
      # 10.0.0.6 kitchen
      fe80::7%eth0 kitchen
      10.0.0.888 kitchen
       kitchen
      \xFF\xFE
      10.0.0.9 kitchen\
      """)

    assert for({10, 0, 0, n} <- HostsFile.addresses("KITCHEN", :inet, file), do: n) == [1, 2, 9]
    assert HostsFile.addresses("kitchen", :inet6, file) == [{0xFD00, 0, 0, 0, 0, 0, 0, 3}]
    assert HostsFile.addresses("kitchen.lan", :inet, file) == [{10, 0, 0, 1}]
    assert HostsFile.addresses(".*", :inet, file) == []
    assert HostsFile.addresses("10.0.0.77", :inet, file) == [{10, 0, 0, 77}]
  end

  test "a missing file has no names", %{tmp_dir: folder} do
    assert HostsFile.addresses("localhost", :inet, Path.join(folder, "missing")) == []
  end

  test "the caller keeps nothing of a long file", context do
    file = write(context, [Enum.map(1..130_000, &"0.0.0.0 ads#{&1}.test\n"), "10.0.0.5 kitchen"])

    look_up = fn ->
      {HostsFile.addresses("kitchen", :inet, file), Process.info(self(), :binary)}
    end

    {addresses, {:binary, binaries}} = Task.await(Task.async(look_up), :infinity)
    assert addresses == [{10, 0, 0, 5}]
    assert for({_id, bytes, _references} <- binaries, bytes > 10_000, do: bytes) == []
  end

  test "Windows has the file below its system folder" do
    assert HostsFile.path({:win32, :nt}) =~ ~r"^\w:.Windows/System32/drivers/etc/hosts$"i
  end
end
