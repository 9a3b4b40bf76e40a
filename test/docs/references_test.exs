defmodule NativeGossip.Docs.ReferencesTest do
  use ExUnit.Case, async: true

  alias NativeGossip.Options

  @third_party "THIRD-PARTY.md"
  @pages (Path.wildcard("*.md") -- [@third_party]) ++
           Path.wildcard("docs/*.md") ++ Path.wildcard("native/core/*.md")

  for page <- @pages do
    test "each link in #{page} leads to an existing file and heading" do
      page = unquote(page)

      for {file, anchor} <- links(page) do
        target = Path.expand(file, Path.dirname(page))
        assert File.regular?(target), "#{page} links to #{file}, which is not there"
        assert anchor == nil or anchor in headings(target), "#{file} has no heading ##{anchor}"
      end
    end
  end

  @sources Path.wildcard("lib/**/*.ex")

  # ExDoc puts all pages into one folder.
  test "each link in the docs of a module leads to an existing page and heading" do
    links =
      for source <- @sources, {file, _anchor} = link <- links(source), file =~ ".md", do: link

    assert {"application.md", "tests"} in links

    for {file, anchor} <- links do
      assert page = Enum.find(@pages, &(Path.basename(&1) == file)), "there is no page #{file}"
      assert anchor == nil or anchor in headings(page), "#{file} has no heading ##{anchor}"
    end
  end

  test "each page or section that a message names exists" do
    pattern = ~r/(?|\\?"([A-Z][\w ]+)\\?" in the manual|manual's page \\?"([\w ]+))/

    named =
      for source <- @sources, [_, title] <- Regex.scan(pattern, File.read!(source)), do: title

    assert ["Firewall", "Troubleshooting", "From AuthenticatedGossip"] -- named == []

    manual = Enum.map_join(Path.wildcard("docs/*.md"), &File.read!/1)
    for title <- named, do: assert(manual =~ "# #{title}\n", "there is no heading #{title}")
  end

  test "each file that a page names exists" do
    folders = "{lib,native,test,dev,bin,docs,config}"
    files = Enum.flat_map([folders, folders <> "/**"], &Path.wildcard/1)

    named = for page <- @pages, name <- files_named(page), do: {page, name}
    assert {"CONTRIBUTING.md", "bin/test"} in named

    for {page, name} <- named do
      assert Enum.any?(files, &(&1 == name or String.ends_with?(&1, "/" <> name))),
             "#{page} names #{name}"
    end
  end

  @tag :slow
  test "THIRD-PARTY.md lists exactly the crates in the library" do
    tree = ~w(
      tree --quiet --locked --package native_gossip_nif --edges normal --target all
      --all-features --prefix none --format {p}
    )

    {crates, 0} = System.cmd("cargo", tree)

    of_library =
      for [_, name, version] <- Regex.scan(~r/^(\S+) v(\S+)/m, crates), do: {name, version}

    ours? = fn {name, _} -> String.starts_with?(name, "native_gossip_") end

    told =
      for [_, name, version] <- Regex.scan(~r/^- (\S+) (\S+)$/m, File.read!(@third_party)),
          do: {name, version}

    assert Enum.sort(Enum.uniq(told)) == Enum.sort(Enum.reject(Enum.uniq(of_library), ours?)),
           "bin/licenses writes it again"
  end

  test "each config in the manual is valid" do
    shown =
      for page <- @pages,
          [_, config] <- Regex.scan(~r/^config: (\[.+\])$/m, File.read!(page)) do
        {config, _bindings} = Code.eval_string(config)
        Options.validate!(config, :lan)
      end

    assert shown != []
  end

  test "each file that the package and the docs list exists" do
    project = Mix.Project.config()
    docs = project[:docs].()
    assert docs[:extras] -- @pages == ["LICENSE-MIT", "LICENSE-APACHE", @third_party]
    assert @pages -- docs[:extras] == []

    for pattern <- docs[:extras] ++ project[:package][:files], pattern != "precompiled" do
      assert Path.wildcard(pattern) != [], pattern
    end
  end

  # Links elsewhere have a scheme; a link within a page has no file.
  defp links(page) do
    for [_, link] <- Regex.scan(~r/\]\(([^)\s]+)\)/, File.read!(page)), not (link =~ "://") do
      case String.split(link, "#") do
        [file] -> {file, nil}
        ["", anchor] -> {Path.basename(page), anchor}
        [file, anchor] -> {file, anchor}
      end
    end
  end

  # What stands between backticks, itself or in a command: bin/demo, peers/, peers/state.rs.
  defp files_named(page) do
    for [_, code] <- Regex.scan(~r/`([^`\n]+)`/, File.read!(page)),
        word <- String.split(code),
        word =~ ~r"\A(bin/[\w-]+|[\w/]+/|[\w/-]+\.(rs|exs?|json|toml|sh))\z",
        word not in [
          "mix.exs",
          "doc/",
          "config.exs",
          "config/releases.exs",
          "config/runtime.exs",
          "bin/my_app"
        ],
        do: String.trim_trailing(word, "/")
  end

  # As GitHub and ExDoc make anchors of them.
  defp headings(file) do
    for [_, heading] <- Regex.scan(~r/^#+ (.+)$/m, File.read!(file)) do
      heading
      |> String.downcase()
      |> String.replace(~r/[^\p{L}\p{N} -]/u, "")
      |> String.trim()
      |> String.replace(" ", "-")
    end
  end
end
