defmodule NativeGossip.Project.Package.ContentsTest do
  use ExUnit.Case, async: true

  @moduletag :slow

  @moduletag :tmp_dir

  defp package(arguments, env \\ []),
    do: System.cmd(Path.expand("bin/package"), arguments, env: env, stderr_to_stdout: true)

  defp files(path) do
    if File.dir?(path) do
      Enum.flat_map(File.ls!(path), &files("#{path}/#{&1}"))
    else
      [path]
    end
  end

  test "for this machine, it needs only cargo and has the files that Hex would take", %{
    tmp_dir: folder
  } do
    for tool <- ~w(mix elixir python3 apt-get realpath stat) do
      File.write!(Path.join(folder, tool), "#!/bin/sh\nexit 1\n")
      File.chmod!(Path.join(folder, tool), 0o755)
    end

    vendor = Path.join(folder, "my app/vendor")
    assert {_, 0} = package([vendor, "host"], [{"PATH", "#{folder}:#{System.get_env("PATH")}"}])

    root = Path.join(vendor, "native_gossip")
    packed = for file <- files(root), do: Path.relative_to(file, root)
    {libraries, sources} = Enum.split_with(packed, &(&1 =~ "precompiled/"))
    listed = Enum.flat_map(Mix.Project.config()[:package][:files], &Path.wildcard/1)

    assert Enum.sort(sources) == Enum.sort(Enum.flat_map(listed, &files/1))
    assert [sums, library] = Enum.sort(libraries)

    checksum =
      Base.encode16(:crypto.hash(:sha256, File.read!("#{root}/#{library}")), case: :lower)

    assert File.read!("#{root}/#{sums}") == "#{checksum}  #{Path.basename(library)}\n"
  end

  test "an unknown target is refused with the known ones", %{tmp_dir: folder} do
    assert {printed, 1} = package([folder, "arm64"])
    assert printed =~ ~r/unknown target 'arm64'.*aarch64-unknown-linux-gnu/
    assert File.ls!(folder) == []
  end
end
