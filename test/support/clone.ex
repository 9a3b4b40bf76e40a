defmodule NativeGossip.Test.Clone do
  @moduledoc "A copy of this clone in a test's folder, for `bin/package` with a stand-in cargo."

  alias NativeGossip.Test.Shell

  @host "x86_64-unknown-linux-gnu"

  @doc "Copies the script and a package's sources to `native_gossip` in the folder."
  @spec copy(Path.t()) :: :ok
  def copy(folder) do
    sources = Enum.flat_map(Mix.Project.config()[:package][:files], &Path.wildcard/1)

    Enum.each(["bin/package" | sources], fn source ->
      copy = Path.join([folder, "native_gossip", source])
      File.mkdir_p!(Path.dirname(copy))
      File.cp_r!(source, copy)
    end)

    _ = Shell.run!(folder, "git init -q native_gossip")
    :ok
  end

  @doc "The target that the stand-in for cargo calls its own, by default."
  @spec host :: String.t()
  def host, do: @host

  @doc "Replaces cargo with one that runs this script for each build."
  @spec cargo(Path.t(), build :: String.t(), host :: String.t()) :: :ok
  def cargo(folder, build, host \\ @host) do
    Shell.stand_in(folder, "cargo", """
    [ "$1" = -vV ] && echo "host: #{host}" && exit
    #{build}
    """)
  end

  @doc "A script for `cargo/3` that writes a library with these contents."
  @spec builds(contents :: String.t(), into :: Path.t()) :: String.t()
  def builds(contents, into \\ "target/release") do
    file = "#{into}/libnative_gossip_nif.so"
    ~s(mkdir -p #{into}; printf #{contents} >#{file}; echo '"filenames":["/#{file}"]')
  end

  @doc "The contents of a library of the package in `vendor`."
  @spec library(Path.t(), target :: String.t()) :: binary
  def library(folder, target \\ @host),
    do: File.read!("#{folder}/vendor/native_gossip/precompiled/#{target}")
end
