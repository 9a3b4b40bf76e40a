defmodule NativeGossip.Project.Package.ReplacingTest do
  @moduledoc "`bin/package` in a copy of this clone, when `vendor` already has a package."
  use ExUnit.Case, async: true

  import NativeGossip.Test.Clone, only: [builds: 1, builds: 2, cargo: 2, library: 1]

  alias NativeGossip.Test.{Clone, Shell}

  @moduletag :slow

  @moduletag :tmp_dir

  @package "native_gossip/bin/package vendor host"

  setup %{tmp_dir: folder} do
    Clone.copy(folder)
    cargo(folder, builds("old"))
    Shell.run!(folder, @package)
    cargo(folder, builds("new"))
  end

  test "an older package is replaced, also after a build in it", %{tmp_dir: folder} do
    Shell.run!(folder, """
    cd native_gossip
    touch lib/gone.ex
    git add lib/gone.ex
    git -c user.name=test -c user.email=test commit -qm older
    mv lib/gone.ex ../vendor/native_gossip/lib

    cd ../vendor/native_gossip
    mkdir _build deps doc target
    touch _build/file deps/file doc/index.html target/file mix.lock lib/.DS_Store
    for server in .elixir_ls .expert .lexical .elixir-tools; do
      mkdir $server
      touch $server/.gitignore
    done
    """)

    Shell.run!(folder, "#{@package}; native_gossip/bin/package fresh host")
    assert library(folder) == "new"
    assert Shell.snapshot("#{folder}/vendor") == Shell.snapshot("#{folder}/fresh")
    assert File.ls!("#{folder}/vendor") == ["native_gossip"]
  end

  test "a clone stays whole if a package was copied into it", %{tmp_dir: folder} do
    Shell.run!(folder, "cp -R vendor/native_gossip .")
    before = Shell.snapshot(folder)
    assert {printed, 1} = Shell.run(folder, "native_gossip/bin/package . host")
    assert Shell.snapshot(folder) == before
    assert printed =~ ".git"
  end

  test "a package with any other file stays, and the error names it", %{tmp_dir: folder} do
    for file <- [".git", "my notes", "doc/notes.md", "lib/patch.ex", "precompiled/notes"] do
      path = "#{folder}/vendor/native_gossip/#{file}"
      File.mkdir_p!(Path.dirname(path))
      File.write!(path, "mine")
      assert {printed, 1} = Shell.run(folder, @package)
      assert printed =~ file
      assert {File.read!(path), library(folder)} == {"mine", "old"}
      File.rm!(path)
    end
  end

  test "a build that fails or is stopped changes nothing", %{tmp_dir: folder} do
    for build <- ["exit 1", "kill $SCRIPT"], destination <- ["vendor", "new/vendor"] do
      cargo(folder, build)
      before = Shell.snapshot(folder)
      command = ~s(SCRIPT=$$ TMPDIR="$PWD" exec native_gossip/bin/package #{destination} host)
      refute match?({_, 0}, Shell.run(folder, command))
      assert Shell.snapshot(folder) == before
    end
  end

  test "the old package returns if the new one can't take its place", %{tmp_dir: folder} do
    mv = System.find_executable("mv")
    Shell.stand_in(folder, "mv", ~s([ "${1##*/}" != new ] && #{mv} "$@"))
    before = Shell.snapshot("#{folder}/vendor")
    assert {_, 1} = Shell.run(folder, @package)
    assert Shell.snapshot("#{folder}/vendor") == before
  end

  test "the library is new if cargo's config names a target", %{tmp_dir: folder} do
    cargo(folder, builds("new", "target/#{Clone.host()}/release"))
    Shell.run!(folder, @package)
    assert library(folder) == "new"
  end
end
