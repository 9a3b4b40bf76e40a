defmodule NativeGossip.Docs.PemRoundsTest do
  @moduledoc "The manual's commands that replace the PEM file, in the right order and in others."
  use ExUnit.Case, async: true

  alias NativeGossip.Test.{Manual, Requirement, Shell}

  @moduletag :tmp_dir

  # The openssl of macOS isn't OpenSSL 3.
  @moduletag :linux
  @moduletag skip: Requirement.linux()

  # The stand-ins log each restart. Compose has two containers, which share the file in the folder
  # `compose`. Kubernetes has one pod, which gets the secret's file when it restarts.
  @stand_ins [
    systemctl: "echo restart >>$HOME/restarts",
    docker: ~S"""
    case $1 in
      compose) echo one two ;;
      restart) echo "$2" >>$HOME/restarts ;;
      exec) echo "$@" ;;
    esac
    """,
    kubectl: ~S"""
    case "$1 $2" in
      "get pods") echo pod/one ;;
      "get secret") base64 "$HOME/opt/cluster.pem" ;;
      exec*) shift 3; "$@" ;;
      create*) cat "${5#--from-file=}" ;;
      replace*) cat >secret ;;
      "rollout restart") cp secret "$HOME/opt/cluster.pem"; echo restart >>$HOME/restarts ;;
    esac
    """
  ]

  setup %{tmp_dir: folder} do
    for {program, script} <- @stand_ins, do: Shell.stand_in(folder, "#{program}", script)

    assert {_, 0} =
             run(folder, """
             mkdir opt compose stale
             (cd stale; #{block("in a shell")})
             (cd opt; #{block("in a shell")})
             cp opt/cluster.pem compose
             #{block("to replace the file")}
             cp ../opt/cluster.pem old.pem
             """)

    :ok
  end

  defp block(title) do
    "docs/encryption.md"
    |> Manual.block(title)
    |> String.replace("/opt/my_app", "$HOME/opt")
    |> String.replace("-g my_app", "-g $(id -g)")
  end

  defp run(folder, script), do: Shell.run(folder, ~s(export HOME="$PWD"\n) <> script)

  defp make_rounds(folder),
    do: run(folder, "cd new_pem\n" <> block("in a shell") <> block("in ~/new_pem"))

  defp roll_out(folder, platform, round) do
    prepare =
      case platform do
        "on each host" -> "cp new_pem/#{round}/cluster.pem .; (#{test_on_host()}) || exit"
        "in Compose" -> "round=$HOME/new_pem/#{round}; cd compose"
        "on Kubernetes" -> "round=$HOME/new_pem/#{round}"
      end

    run(folder, "#{prepare}\n" <> block("for each round, #{platform}"))
  end

  defp test_on_host, do: block("for each round, first on all hosts")

  defp assert_refused(folder, platform, round) do
    installed = fn -> Shell.run(folder, "cat opt/cluster.pem compose/cluster.pem restarts") end
    before = installed.()
    assert {printed, 2} = roll_out(folder, platform, round)
    assert printed =~ "verification failed"
    assert installed.() == before
  end

  test "the rounds get the same private files twice, and none without a new one",
       %{tmp_dir: folder} do
    before = Shell.snapshot(folder)
    assert {_, 2} = run(folder, "cd new_pem\n" <> block("in ~/new_pem"))
    assert Shell.snapshot(folder) == before

    assert {_, 0} = make_rounds(folder)
    before = Shell.snapshot(folder)
    assert {_, 0} = make_rounds(folder)
    assert Shell.snapshot(folder) == before
    assert Shell.run!(folder, "stat -c %a new_pem/?/cluster.pem") == "600\n600\n600\n"
  end

  test "no rounds are made from the last time's new file, or from an unfinished replacement",
       %{tmp_dir: folder} do
    make_rounds(folder)

    for {round, error} <- [{3, "isn't new"}, {1, "two certificates"}] do
      File.cp!("#{folder}/new_pem/#{round}/cluster.pem", "#{folder}/new_pem/old.pem")
      before = Shell.snapshot(folder)
      assert {printed, 1} = make_rounds(folder)
      assert printed =~ error
      assert Shell.snapshot(folder) == before
    end
  end

  test "a host installs no file that wasn't tested", %{tmp_dir: folder} do
    File.cp!("#{folder}/stale/cluster.pem", "#{folder}/cluster.pem")
    blocks = test_on_host() <> block("for each round, on each host")
    assert {_, 1} = run(folder, blocks)
    refute File.exists?("#{folder}/restarts")
  end

  test "the folder of an earlier time isn't reused", %{tmp_dir: folder} do
    assert {_, 1} = run(folder, block("to replace the file"))
  end

  for {platform, installed} <- [
        {"on each host", "opt"},
        {"in Compose", "compose"},
        {"on Kubernetes", "opt"}
      ] do
    test "#{platform}, a round can be repeated, but not skipped", %{tmp_dir: folder} do
      make_rounds(folder)

      for round <- 1..3 do
        if round < 3, do: assert_refused(folder, unquote(platform), round + 1)
        for _time <- 1..2, do: assert({_, 0} = roll_out(folder, unquote(platform), round))

        assert File.read!("#{folder}/#{unquote(installed)}/cluster.pem") ==
                 File.read!("#{folder}/new_pem/#{round}/cluster.pem")
      end

      assert File.exists?("#{folder}/restarts")
    end

    test "#{platform}, rounds from a stale copy are refused", %{tmp_dir: folder} do
      File.cp!("#{folder}/stale/cluster.pem", "#{folder}/new_pem/old.pem")
      make_rounds(folder)
      assert_refused(folder, unquote(platform), 1)
    end
  end

  for {platform, prefix} <- [{"on each host", ""}, {"on Kubernetes", "pod/one: "}] do
    test "#{platform}, the last test shows a missed round 3", %{tmp_dir: folder} do
      make_rounds(folder)

      for {round, count} <- [{1, 3}, {2, 3}, {3, 2}] do
        roll_out(folder, unquote(platform), round)

        assert run(folder, block("after round 3, #{unquote(platform)}")) ==
                 {"#{unquote(prefix)}#{count}\n", 0}
      end
    end
  end

  test "Compose stops at the first container that doesn't rejoin", %{tmp_dir: folder} do
    make_rounds(folder)
    assert {printed, 0} = roll_out(folder, "in Compose", 1)
    assert printed =~ "exec two /app/bin/my_app rpc NativeGossip.check!(:my_app)"

    Shell.stand_in(folder, "timeout", "exit 124")
    assert {_, 124} = roll_out(folder, "in Compose", 2)
    assert File.read!("#{folder}/restarts") == "one\ntwo\none\n"
  end

  test "Kubernetes restarts no pod if the secret isn't replaced", %{tmp_dir: folder} do
    make_rounds(folder)
    Shell.stand_in(folder, "kubectl", "[ $1 != replace ] || exit 1\n" <> @stand_ins[:kubectl])
    assert {_, 1} = roll_out(folder, "on Kubernetes", 1)
    refute File.exists?("#{folder}/restarts")
  end
end
