defmodule NativeGossip.MixProject do
  use Mix.Project

  @version "0.12.4"

  # Where the sources are published, once they are.
  @source_url nil

  def project do
    [
      app: :native_gossip,
      version: @version,
      # 1.15.0 drops a project's own compiler from the code path: every `mix compile` after the
      # first fails.
      elixir: "~> 1.14.0 or >= 1.15.1",
      description:
        "Replaces libcluster's gossip strategy: " <>
          "nodes on a LAN find each other, reconnect within seconds, " <>
          "survive bad packets, and say why when they don't meet",
      # Once the .app file is written, Mix takes a dependency for compiled.
      compilers: List.delete(Mix.compilers(), :app) ++ [:native_gossip, :app],
      elixirc_paths: elixirc_paths(Mix.env()),
      test_ignore_filters: [
        &String.starts_with?(&1, ["test/project/neighbour/", "test/stand_ins/"])
      ],
      start_permanent: Mix.env() == :prod,
      build_path: build_path(),
      name: "native_gossip",
      source_url: @source_url,
      docs: &docs/0,
      package: package(),
      deps: libcluster_from_path_hex_or_stand_in()
    ]
  end

  def application do
    [
      mod: {NativeGossip.Application, []},
      # crypto is for mix native_gossip.gen.secret; libcluster brings it into each release anyway.
      extra_applications: [:logger, :crypto]
    ]
  end

  defp elixirc_paths(:dev), do: ["lib", "dev"]
  defp elixirc_paths(:test), do: ["lib", "dev/support", "dev/bench", "test/support"]
  defp elixirc_paths(_), do: ["lib"]

  defp developing?, do: Mix.env() in [:dev, :test]

  # Without Hex a single dependency on it stops every mix command, so each source is whole.
  # jason and telemetry are named only beside the libcluster of Hex: a path brings its own along.
  defp libcluster_from_path_hex_or_stand_in do
    cond do
      path = libcluster_path() -> [{:libcluster, path: path}]
      Code.ensure_loaded?(Hex) -> from_hex()
      developing?() -> [{:libcluster, path: stand_in()}]
      true -> Mix.raise(no_libcluster())
    end
  end

  defp libcluster_path do
    path = System.get_env("LIBCLUSTER_PATH", "")

    cond do
      path == "" -> nil
      File.regular?(Path.join(path, "mix.exs")) -> path
      true -> Mix.raise("LIBCLUSTER_PATH is #{inspect(path)}, where there is no mix.exs")
    end
  end

  # Mix mixes up two telemetries in one folder: it deletes one's modules as leftovers of the
  # other. A library with other features is another library, too.
  defp build_path do
    features = if features() != "", do: "/#{features()}"
    "_build#{if libcluster_path(), do: "/libcluster_path"}#{features}"
  end

  # Features of the Rust half, for its tests: `portable` has Linux use the socket code of other
  # systems.
  defp features, do: System.get_env("NATIVE_GOSSIP_FEATURES", "")

  defp stand_in do
    IO.puts(:stderr, "libcluster and telemetry are the stand-ins of test/stand_ins: no Hex here")
    "test/stand_ins/libcluster"
  end

  defp no_libcluster do
    """
    native_gossip needs libcluster, and Hex is not installed.
    Install Hex (mix local.hex), or set LIBCLUSTER_PATH to a folder with libcluster's sources.\
    """
  end

  defp from_hex do
    [{:libcluster, "~> 3.3"}, {:jason, "~> 1.3"}, {:telemetry, "~> 1.0"}] ++ ex_doc(Mix.env())
  end

  # `mix deps.get` fetches the dependencies of all environments, so `only` isn't enough.
  defp ex_doc(:docs), do: [{:ex_doc, "~> 0.34", only: :docs, runtime: false}]
  defp ex_doc(_env), do: []

  defp docs do
    [
      main: "readme",
      source_ref: "v#{@version}",
      extras: Enum.concat(Keyword.values(pages())),
      assets: %{"docs/performance" => "performance", "docs/images" => "docs/images"},
      groups_for_extras: pages(),
      groups_for_modules: modules(),
      # The tests read this too, and have the helpers and benchmarks compiled.
      filter_modules: ~r/^Elixir\.(Mix|NativeGossip(?!\.(Dev|Demo|Bench|Test)))/
    ]
  end

  defp pages do
    [
      Guides: ~w(
        README.md docs/deploying.md docs/firewalls.md docs/containers.md docs/phoenix.md
        docs/encryption.md docs/application.md docs/monitoring.md docs/troubleshooting.md
        docs/changing.md docs/upgrading.md
      ),
      Reference: ~w(
        docs/configuration.md docs/installation.md SECURITY.md docs/effects.md
        docs/performance.md CHANGELOG.md
      ),
      Internals: ~w(ARCHITECTURE.md docs/protocol.md native/core/HEARTBEATS.md CONTRIBUTING.md),
      Licenses: ~w(LICENSE-MIT LICENSE-APACHE THIRD-PARTY.md)
    ]
  end

  defp modules do
    [
      Clustering: [NativeGossip, NativeGossip.Strategy, NativeGossip.Await],
      Troubleshooting: ~r/^NativeGossip\.(ClusterMap|Doctor|Finding|Peer|Probe|Status)/,
      Monitoring: [NativeGossip.DashboardPage, NativeGossip.Events, NativeGossip.Telemetry],
      Advanced: ~r/^NativeGossip\./
    ]
  end

  defp package do
    [
      licenses: ["MIT", "Apache-2.0"],
      links: for(url <- List.wrap(@source_url), into: %{}, do: {"Source", url}),
      # bin/package adds the precompiled libraries. Cargo needs the benchmarks that core's
      # Cargo.toml names.
      files:
        ~w(
          precompiled .cargo/config.toml lib docs mix.exs Cargo.toml Cargo.lock README.md
          CHANGELOG.md SECURITY.md ARCHITECTURE.md CONTRIBUTING.md LICENSE-MIT LICENSE-APACHE
          THIRD-PARTY.md
        ) ++
          for(crate <- ~w(core net nif), do: "native/#{crate}/{Cargo.toml,src}") ++
          ~w(native/core/benches native/core/HEARTBEATS.md)
    ]
  end
end
