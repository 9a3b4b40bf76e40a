defmodule NativeGossip.Docs.RecipesTest do
  @moduledoc "The manual's commands that write or delete files, run twice and after a failure."
  use ExUnit.Case, async: true

  alias NativeGossip.Test.{Manual, Requirement, Shell}

  @moduletag :tmp_dir

  @containers "docs/containers.md"
  @deploying "docs/deploying.md"
  @encryption "docs/encryption.md"

  # The ids of two users, and of their groups.
  @service "1"
  @stranger "2"

  for {file, page, title} <- [
        {"my_app.env", @deploying, "once, for a new cluster"},
        {"cluster.pem", @encryption, "in a shell"}
      ] do
    describe "generating #{file}" do
      # The openssl of macOS isn't OpenSSL 3.
      @describetag :linux
      @describetag skip: Requirement.linux()

      setup %{tmp_dir: folder} do
        Shell.run!(folder, "git init -q; printf mine >.gitignore; echo mine >authority.key")
        %{secret: unquote(file), recipe: Manual.block(unquote(page), unquote(title))}
      end

      test "hides it from git and other users, and spares other files",
           %{tmp_dir: folder, secret: secret, recipe: recipe} do
        assert {_, 0} = Shell.run(folder, recipe)
        assert Shell.run(folder, "git check-ignore mine #{secret}") == {"mine\n#{secret}\n", 0}
        assert Shell.run!(folder, "stat -c %a #{secret}; cat authority.key") == "600\nmine\n"
      end

      test "again keeps it, says so, and leaves the shell open",
           %{tmp_dir: folder, secret: secret, recipe: recipe} do
        Shell.run!(folder, recipe)
        before = Shell.snapshot(folder)
        assert {printed, 0} = Shell.run(folder, recipe <> "false; echo still open")
        assert Shell.snapshot(folder) == before
        assert printed =~ ~r/Keeping .*#{secret}\nstill open/
      end

      test "replaces the empty file that a full disk leaves",
           %{tmp_dir: folder, secret: secret, recipe: recipe} do
        Shell.run!(folder, "touch #{secret}\n" <> recipe)
        assert File.read!("#{folder}/#{secret}") != ""
        assert Shell.run!(folder, "stat -c %a #{secret}") == "600\n"
      end

      test "leaves nothing behind if openssl fails halfway", %{tmp_dir: folder, recipe: recipe} do
        once = ~s(mkdir "$0.used" && #{System.find_executable("openssl")} "$@")
        Shell.stand_in(folder, "openssl", once)
        assert {_, 1} = Shell.run(folder, ~s(export TMPDIR="$PWD"\n) <> recipe)
        assert Shell.run!(folder, "ls") == "authority.key\n"
      end
    end
  end

  describe "the archive" do
    @describetag skip: Requirement.unix()

    setup do
      %{recipe: Manual.block(@deploying, "for each deploy, in your project")}
    end

    test "lacks what an earlier build or a local run has left",
         %{tmp_dir: folder, recipe: recipe} do
      Shell.stand_in(folder, "mix", ~S(mkdir -p "$3/bin" && touch "$3/bin/my_app"))

      for _run <- 1..2 do
        Shell.run!(folder, "mkdir -p _build/prod/rel/my_app/tmp _build/prod/rel/my_app/erts-1")

        assert Shell.run!(folder, recipe <> "tar -tzf my_app.tar.gz") ==
                 "./\n./bin/\n./bin/my_app\n"
      end
    end

    test "is gone if the build fails", %{tmp_dir: folder, recipe: recipe} do
      Shell.stand_in(folder, "mix", "exit 1")
      File.write!("#{folder}/my_app.tar.gz", "the previous one")
      assert {_, 1} = Shell.run(folder, recipe)
      refute File.exists?("#{folder}/my_app.tar.gz")
    end

    @tag :slow
    test "has the new build, wherever Mix builds", %{tmp_dir: folder, recipe: recipe} do
      script = """
      mix new my_app >/dev/null
      cd my_app
      export MIX_BUILD_ROOT="$PWD/elsewhere"
      mkdir -p _build/prod/rel/my_app
      #{recipe}
      tar -tzf my_app.tar.gz
      rm -r _build elsewhere my_app.tar.gz
      """

      assert Shell.run!(folder, script) =~ "./bin/my_app"
    end
  end

  describe "on a host," do
    @describetag :linux
    @describetag skip: Requirement.linux()

    setup %{tmp_dir: folder} do
      Shell.stand_in(folder, "useradd", "")
      Shell.stand_in(folder, "systemctl", "echo systemctl $*")
      Shell.run!(folder, "mkdir opt; echo secret=1 >my_app.env; echo key >cluster.pem")
      :ok
    end

    test "the env file stays if it can't be installed", %{tmp_dir: folder} do
      Shell.stand_in(folder, "install", "exit 1")
      assert_harmless_failure(folder, on_host(@deploying, "once on each host"))
    end

    test "a second set-up keeps what was added to the env file", %{tmp_dir: folder} do
      Shell.run!(folder, on_host(@deploying, "once on each host"))
      Shell.run!(folder, "rm cluster.pem; echo added=2 >>opt/my_app.env")
      assert Shell.run!(folder, "ls") == "opt\n"

      File.write!("#{folder}/my_app.env", "another")
      printed = Shell.run!(folder, on_host(@deploying, "once on each host"))
      assert File.read!("#{folder}/opt/my_app.env") == "secret=1\nadded=2\n"
      assert printed =~ "Keeping"
    end

    test "the PEM file stays if the service isn't set up", %{tmp_dir: folder} do
      File.rmdir!("#{folder}/opt")
      assert_harmless_failure(folder, on_host(@encryption, "once on each host"))
    end

    test "a second PEM file replaces the first", %{tmp_dir: folder} do
      block = on_host(@encryption, "once on each host")
      Shell.run!(folder, on_host(@deploying, "once on each host") <> block)
      Shell.run!(folder, "echo new key >cluster.pem\n" <> block)
      assert Shell.run!(folder, "cat opt/cluster.pem; ls") == "new key\nopt\n"
    end

    test "a failed deploy leaves no folder to go back to", %{tmp_dir: folder} do
      File.write!("#{folder}/my_app.tar.gz", "cut off")
      assert_harmless_failure(folder, on_host(@deploying, "for each deploy, on each host"))
    end

    test "a second deploy doesn't take the same archive again", %{tmp_dir: folder} do
      archive(folder, "022")
      recipe = on_host(@deploying, "for each deploy, on each host")
      assert Shell.run!(folder, "date() { echo 1; }\n" <> recipe) =~ "systemctl restart"
      assert_harmless_failure(folder, recipe)
    end

    for builder <- ~w(000 022 027 077), host <- ~w(000 077) do
      @tag skip: Requirement.other_user(), builder: builder, host: host
      test "with umask #{host}, the service can run a release of umask #{builder}, not change it",
           %{tmp_dir: folder, builder: builder, host: host} do
        archive(folder, builder)
        Shell.run!(folder, "chmod 755 .; rmdir opt")

        for title <- ["once on each host", "for each deploy, on each host"],
            do: Shell.run!(folder, "umask #{host}\n" <> on_host(@deploying, title, @service))

        assert as(@service, folder, "opt/2*/bin/my_app") == {"config\n", 0}
        assert as(@service, folder, "find opt -writable") == {"", 0}
        assert Shell.run!(folder, "find opt/2* -perm -o=w") == ""

        {_, status} = as(@stranger, folder, "cat opt/2*/sys.config")
        assert status == if(builder in ~w(027 077), do: 1, else: 0)
      end
    end

    for program <- ~w(chgrp chmod) do
      test "a deploy doesn't stop the node if #{program} fails", %{tmp_dir: folder} do
        archive(folder, "027")
        Shell.stand_in(folder, unquote(program), "exit 1")
        assert_harmless_failure(folder, on_host(@deploying, "for each deploy, on each host"))
      end
    end

    test "going back to a missing release doesn't stop the node", %{tmp_dir: folder} do
      assert_harmless_failure(folder, on_host(@deploying, "to go back"))
    end
  end

  describe "only the service can use the folder for RELEASE_TMP" do
    @describetag :linux
    @describetag skip: Requirement.other_user()

    setup %{tmp_dir: folder} do
      Shell.run!(folder, "chmod 755 .; install -d -o #{@service} home")
      [path] = Regex.run(~r/`RELEASE_TMP=\K[^`]+/, File.read!(@deploying))
      block = Manual.block(@deploying, "with RELEASE_TMP, once on each host")
      %{path: with_test_user(path), recipe: with_test_user(block)}
    end

    test "if it is new, even after an `eval` by root",
         %{tmp_dir: folder, path: path, recipe: recipe} do
      # Like the release's script, this creates the folder if it is missing.
      Shell.run!(folder, recipe <> "mkdir -p #{path}")
      assert_private(folder, path)
    end

    test "if an earlier start has left it open", %{tmp_dir: folder, path: path, recipe: recipe} do
      Shell.run!(folder, "install -d -o #{@service} #{path}\n" <> recipe <> recipe)
      assert_private(folder, path)
    end
  end

  describe "the loop around the check" do
    @describetag skip: Requirement.unix()

    # Each try takes 10 s of a simulated clock. The check passes from this second on.
    defp retry(folder, ready_at) do
      Shell.stand_in(folder, "date", "cat clock")
      Shell.stand_in(folder, "sleep", "")

      Shell.stand_in(folder, "my_app", """
      echo $(($(cat clock) + 10)) >next && mv next clock
      [ "$*" = 'rpc NativeGossip.check!(:my_app)' ] && [ "$(cat clock)" -ge #{ready_at} ]
      """)

      loop = String.replace(Manual.block(@deploying, "in a script"), "bin/my_app", "my_app")
      Shell.run(folder, "echo 1000 >clock\n#{loop}echo $? after $(($(cat clock) - 1000)) s")
    end

    test "ends as soon as the check passes", %{tmp_dir: folder} do
      assert retry(folder, 1_080) == {"0 after 80 s\n", 0}
    end

    test "fails after 90 s, and leaves the shell open", %{tmp_dir: folder} do
      assert retry(folder, 2_000) == {"1 after 90 s\n", 0}
    end
  end

  describe "the lines for env.sh.eex" do
    @describetag skip: Requirement.unix()

    defp check_tls(folder) do
      lines = Manual.block(@encryption, "rel/env.sh.eex")
      Shell.run(folder, "export LC_ALL=C.UTF-8 RELEASE_COMMAND=start RELEASE_ROOT=.\n" <> lines)
    end

    test "name a missing tls.conf", %{tmp_dir: folder} do
      assert {"TLS needs ./tls.conf" <> _, 1} = check_tls(folder)
    end

    test "judge the PEM file, however tls.conf was saved", %{tmp_dir: folder} do
      conf =
        String.replace(Manual.block(@encryption, "rel/overlays/tls.conf"), "/opt/my_app/", "")

      latin1 = String.replace(conf, ~s("},\n), ~s("}, % Schl\xFCssel\n))
      one_line = conf |> String.split("\n") |> tl() |> Enum.join()

      for text <- [conf, latin1, one_line, String.replace(conf, "\n", "\r\n")] do
        File.write!("#{folder}/tls.conf", text)
        File.write!("#{folder}/cluster.pem", "PRIVATE KEY\nBEGIN CERTIFICATE\n")
        assert check_tls(folder) == {"", 0}

        File.rm!("#{folder}/cluster.pem")
        assert {"TLS needs the cluster's PEM file" <> _, 1} = check_tls(folder)
      end
    end
  end

  # `bin/my_app remote` can halt the node with status 0.
  test "the unit restarts the node whatever its exit status" do
    assert Manual.block(@deploying, "/etc/systemd/system/my_app.service") =~ ~r/^Restart=always$/m
  end

  test "RELEASE_TMP is set up before the deploy, which stops the running node" do
    assert File.read!(@deploying) =~ ~r/# with RELEASE_TMP.*# for each deploy, on each host/s
  end

  # A new terminal lacks the shell's variables, and `sudo` drops them.
  describe "containers get their secret and cookie from my_app.env" do
    for page <- [@containers, @encryption] do
      test "with the Compose file in #{page}" do
        [yaml] = Regex.run(~r/^services:.*?^```/ms, File.read!(unquote(page)))
        assert yaml =~ ~r/^    env_file: my_app\.env$/m

        # A name under `environment` would override the file.
        refute yaml =~ ~r/GOSSIP_SECRET|RELEASE_COOKIE/
      end
    end

    for start <- ["docker run", "kubectl create secret"] do
      @tag skip: Requirement.unix(), start: start
      test "with `#{start}`", %{tmp_dir: folder, start: start} do
        [command] = Regex.run(~r/^\$ \K.*#{start}(?:.*\\\n)*.*/m, File.read!(@containers))
        values = "GOSSIP_SECRET=hunter2\nRELEASE_COOKIE=hunter3==\n"
        File.write!("#{folder}/my_app.env", values)

        Shell.stand_in(folder, hd(String.split(start)), ~S"""
        echo "$@" >arguments
        cat >input
        cat "$(sed -n 's/.*env-file[= ]\([^ ]*\).*/\1/p' arguments)"
        """)

        script = "unset GOSSIP_SECRET RELEASE_COOKIE; echo typed | (#{command})"
        assert Shell.run!(folder, script) == values

        # Any user can read arguments with `ps`, and a variable there would override the file.
        refute File.read!("#{folder}/arguments") =~ ~r/hunter|GOSSIP_SECRET|RELEASE_COOKIE/

        # A credential plugin may need the standard input, to ask for a code.
        assert File.read!("#{folder}/input") == "typed\n"
      end
    end
  end

  @tag :slow
  test "the Dockerfile replaces a release that was copied into the image", %{tmp_dir: folder} do
    [command] = Regex.run(~r/^RUN \K.*mix release.*/m, File.read!(@containers))

    printed =
      Shell.run!(folder, """
      unset MIX_BUILD_ROOT
      export MIX_ENV=prod
      mix new my_app
      cd my_app
      mix release
      echo 'defmodule Added, do: def(text, do: "the new code")' >lib/added.ex
      #{command}
      _build/prod/rel/my_app/bin/my_app eval 'IO.puts(Added.text())'
      rm -r _build
      """)

    assert printed =~ "the new code"
  end

  @tag :slow
  test "the command for the version of ssl needs no project", %{tmp_dir: folder} do
    [command] = Regex.run(~r/`\Kelixir -e [^`]+/, File.read!(@encryption))
    assert Shell.run!(folder, command) =~ ~r/^\d+(\.\d+)+$/m
  end

  # From OTP 28.5.0.11 and 29.2.1 on, Erlang doesn't evaluate it, and the node would die.
  test "tls.conf is a plain term, with the path at which each recipe puts the PEM file",
       %{tmp_dir: folder} do
    File.write!("#{folder}/tls.conf", Manual.block(@encryption, "rel/overlays/tls.conf"))
    assert {:ok, [[server: server, client: client]]} = :file.consult("#{folder}/tls.conf")
    paths = for side <- [server, client], key <- [:certfile, :cacertfile], do: "#{side[key]}"
    assert [path] = Enum.uniq(paths)

    places = ~r/(?:^install .* cluster\.pem|target:|mountPath:) \K[^ ,}]+/m
    assert Regex.scan(places, File.read!(@encryption)) == [[path], [path], [path]]
  end

  test "Docker sees neither local builds nor secrets" do
    ignored = String.split(Manual.block(@containers, ".dockerignore"), "\n")
    assert ~w(_build deps my_app.env cluster.pem erl_crash.dump) -- ignored == []
  end

  defp on_host(page, title, group \\ "$(id -g)") do
    page
    |> Manual.block(title)
    |> String.replace("/opt/my_app", "opt")
    |> String.replace(~r/(-g|chgrp -R) \Kmy_app/, group)
  end

  # Replaces the user `my_app` and its home with those of the tests.
  defp with_test_user(text) do
    text
    |> String.replace("/var/lib/my_app", "home")
    |> String.replace("my_app", "$(id -nu #{@service})")
  end

  # Packs a release whose script prints its config.
  defp archive(folder, umask) do
    Shell.run!(folder, """
    umask #{umask}
    mkdir -p release/bin
    echo config >release/sys.config
    echo 'cat "${0%/*}/../sys.config"' >release/bin/my_app
    chmod +x release/bin/my_app
    tar -czf my_app.tar.gz -C release .
    """)
  end

  defp as(id, folder, command),
    do: Shell.run(folder, "setpriv --reuid #{id} --regid #{id} --clear-groups env #{command}")

  # A release writes its config with mode 644, so only the folder protects it.
  defp assert_private(folder, path) do
    assert as(@service, folder, "install -m 644 /dev/null #{path}/config") == {"", 0}
    assert {_, 1} = as(@stranger, folder, "cat #{path}/config")
  end

  defp assert_harmless_failure(folder, recipe) do
    before = Shell.snapshot(folder)
    {printed, status} = Shell.run(folder, recipe)
    assert Shell.snapshot(folder) == before
    assert status != 0
    refute printed =~ "systemctl"
  end
end
