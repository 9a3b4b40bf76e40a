defmodule NativeGossip.PapersTest do
  use ExUnit.Case, async: true

  alias NativeGossip.Options

  @third_party "THIRD-PARTY.md"
  @papers (Path.wildcard("*.md") -- [@third_party]) ++ Path.wildcard("docs/*.md")

  for paper <- @papers do
    test "each link of #{paper} to a file of this project leads to one, and to a heading that it has" do
      paper = unquote(paper)

      for {file, anchor} <- links(paper) do
        target = Path.join(Path.dirname(paper), file)
        assert File.regular?(target), "#{paper} links to #{file}, which is not there"
        assert anchor == nil or anchor in headings(target), "#{file} has no heading ##{anchor}"
      end
    end
  end

  test "each file that a paper names is there" do
    folders = "{lib,native,test,dev,bin,docs,config}"
    files = Enum.flat_map([folders, folders <> "/**"], &Path.wildcard/1)

    for paper <- @papers, name <- files_named(paper) do
      assert Enum.any?(files, &(&1 == name or String.ends_with?(&1, "/" <> name))),
             "#{paper} names #{name}"
    end
  end

  test "the crates that the library is made with are those whose licenses are told" do
    tree =
      ~w(tree --locked --package native_gossip_nif --edges normal --target all --all-features) ++
        ~w(--prefix none --format {p})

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

  test "each config that the papers show is one that a strategy takes" do
    shown =
      for paper <- @papers,
          [_, config] <- Regex.scan(~r/^config: (\[.+\])$/m, File.read!(paper)) do
        {config, _bindings} = Code.eval_string(config)
        Options.validate!(config, :lan)
      end

    assert shown != []
  end

  test "each file that the package and the documentation are made of is there" do
    project = Mix.Project.config()
    docs = project[:docs].()
    assert docs[:extras] -- @papers == ["LICENSE-MIT", "LICENSE-APACHE", @third_party]
    assert @papers -- docs[:extras] == []

    for pattern <- docs[:extras] ++ project[:package][:files], pattern != "precompiled" do
      assert Path.wildcard(pattern) != [], pattern
    end
  end

  # Links elsewhere have a scheme; a link within a page has no file.
  defp links(paper) do
    for [_, link] <- Regex.scan(~r/\]\(([^)\s]+)\)/, File.read!(paper)), not (link =~ "://") do
      case String.split(link, "#") do
        [file] -> {file, nil}
        ["", anchor] -> {Path.basename(paper), anchor}
        [file, anchor] -> {file, anchor}
      end
    end
  end

  # What stands between backticks, itself or in a command: bin/demo, peers/, peers/state.rs.
  defp files_named(paper) do
    for [_, code] <- Regex.scan(~r/`([^`\n]+)`/, File.read!(paper)),
        word <- String.split(code),
        word =~ ~r"\A(bin/[\w-]+|[\w/]+/|[\w/-]+\.(rs|exs?|json|toml|sh))\z",
        word not in [
          "mix.exs",
          "doc/",
          "config.exs",
          "config/runtime.exs",
          "config/test.exs",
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
