defmodule NativeGossip.Native.LoadErrorTest do
  use ExUnit.Case, async: true

  alias NativeGossip.Dev.{Beam, FreePort, Inside}
  alias NativeGossip.Test.{Requirement, Topology}

  @moduletag :tmp_dir
  @moduletag :slow

  @library "priv/native/native_gossip_nif.so"

  setup %{tmp_dir: folder} do
    application = Path.join(folder, "native_gossip")
    File.mkdir_p!("#{application}/priv/native")
    File.cp_r!(Application.app_dir(:native_gossip, "ebin"), "#{application}/ebin")

    File.write!("#{application}/priv/native/built_for", "mips")
    %{application: application}
  end

  test "a missing or damaged library is named at the start", %{application: application} do
    for contents <- [nil, "no library"] do
      if contents, do: File.write!("#{application}/#{@library}", contents)
      message = ~r/can't be loaded .*native_gossip_nif.* for mips, and this is .*mix deps.clean/
      assert_raise RuntimeError, message, fn -> start(application) end
    end
  end

  @tag skip: Requirement.glibc()
  test "if glibc is too old, the advice is to name a target", %{application: application} do
    library = File.read!(Application.app_dir(:native_gossip, @library))
    File.write!("#{application}/#{@library}", String.replace(library, "GLIBC_2.", "GLIBC_9."))

    message = ~r"GLIBC_9.* not found.*newer glibc.*bin/package vendor .*-unknown-linux-gnu"
    assert_raise RuntimeError, message, fn -> start(application) end
  end

  @tag skip: Requirement.glibc() || Requirement.netns()
  test "on a mount with noexec, the advice is to move", %{application: application} do
    File.cp!(Application.app_dir(:native_gossip, @library), "#{application}/#{@library}")
    script = ~S(mount --bind "$0" "$0" && mount -o remount,bind,noexec "$0" && exec "$@")

    enter = [
      System.find_executable("unshare"),
      "--net",
      "--mount",
      "sh",
      "-c",
      script,
      application
    ]

    assert_raise RuntimeError, ~r/mounted with noexec.* move the build/, fn ->
      start(application, enter: enter)
    end
  end

  test "a module that a debugger has replaced is named", %{application: application} do
    # As under a debugger, the module's code runs, but its `@on_load` doesn't.
    file = ~c"#{application}/ebin/#{NativeGossip.Native}.beam"
    {:ok, {_, abstract_code: {_, forms}}} = :beam_lib.chunks(file, [:abstract_code])
    {:ok, _, code} = :compile.forms(List.keydelete(forms, :on_load, 2))
    File.write!(file, code)

    message = ~r/topology :lan can't start: NativeGossip.Native .*debugger.*exclude/
    assert_raise RuntimeError, message, fn -> start(application) end
  end

  defp start(application, options \\ []) do
    beam = Beam.start_link([applications: [:libcluster]] ++ options)
    true = Beam.call(beam, :code, :replace_path, [:native_gossip, ~c"#{application}/ebin"])
    Beam.call(beam, Inside, :start_cluster, [[lan: Topology.spec(FreePort.udp())]])
  end
end
