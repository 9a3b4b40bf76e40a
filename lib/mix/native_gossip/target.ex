defmodule Mix.NativeGossip.Target do
  @moduledoc false
  # The system that a build is for, and which precompiled library fits it.

  @doc "The system to compile for: Cargo's target, that of Nerves or Burrito, or this one."
  @spec system() :: String.t()
  def system do
    case {variable("CARGO_BUILD_TARGET"), variable("TARGET_OS") || implied_os()} do
      # In Rust, this target means ARMv6, but Erlang reports the same name on every 32-bit ARM. It
      # is renamed here, so that it doesn't match the library for ARMv7.
      {"arm-unknown-linux-gnueabihf", _os} -> "armv6-unknown-linux-gnueabihf"
      {nil, nil} -> host()
      {nil, os} -> device(os)
      {target, _os} -> target
    end
  end

  @doc "Whether cargo would build for this machine, although the build is for another one."
  @spec unknown_to_cargo?() :: boolean
  def unknown_to_cargo? do
    variable("CARGO_BUILD_TARGET") == nil and library(system()) != library(host())
  end

  @doc "The Rust target of the library for a system, or nil if we ship none."
  @spec library(system :: String.t()) :: String.t() | nil
  def library(system) do
    Enum.find_value(libraries(), fn {pattern, target} -> if system =~ pattern, do: target end)
  end

  @doc "The extension of the library's file. Erlang looks for .so on macOS too."
  @spec extension() :: String.t()
  def extension, do: if(system() =~ ~r/windows|win32|mingw/, do: "dll", else: "so")

  # Each row has a pattern for the names that Erlang, Nerves, Rust and Linux distributions give a
  # system, and the Rust target of its library. The first match wins. `bin/package` extracts the
  # targets from these lines.
  defp libraries do
    [
      {~r/^(x86_64|amd64|x64)-.*(musl$|alpine)/, "x86_64-unknown-linux-musl"},
      {~r/^(x86_64|amd64|x64)-.*linux(-gnu)?$/, "x86_64-unknown-linux-gnu"},
      {~r/^(aarch64|arm64)-.*(musl$|alpine)/, "aarch64-unknown-linux-musl"},
      {~r/^(aarch64|arm64)-.*linux(-gnu)?$/, "aarch64-unknown-linux-gnu"},
      # The Raspberry Pi 1 and Zero have an ARM11, which can't run it.
      {~r/^arm(hf|v7\w*|v8l)?-(?!arm11).*linux-gnueabihf$/, "armv7-unknown-linux-gnueabihf"},
      {~r/^armv7h\w*-.*linux-gnueabi$/, "armv7-unknown-linux-gnueabihf"},
      {~r/^(x86_64|amd64|x64)-.*(darwin|macos)/, "x86_64-apple-darwin"},
      {~r/^(aarch64|arm64|arm)-.*(darwin|macos)/, "aarch64-apple-darwin"},
      {~r/^win32$|^(x86_64|amd64|x64)-.*(windows|mingw)/, "x86_64-pc-windows-gnu"}
    ]
  end

  defp host, do: List.to_string(:erlang.system_info(:system_architecture))

  # Returns the OS to assume if TARGET_OS isn't set. As in rustler_precompiled, TARGET_ABI is
  # enough to select another system. Users of Burrito set only that variable, to musl.
  defp implied_os do
    case {variable("TARGET_ABI"), :os.type()} do
      {nil, _os} -> nil
      {"musl" <> _, _os} -> "linux"
      {_abi, {:unix, os}} -> Atom.to_string(os)
      {_abi, {:win32, _name}} -> "windows"
    end
  end

  # Builds the name of the target system from the TARGET_* variables. A missing architecture or
  # ABI is taken from this machine. TARGET_ARCH is only read here, once another variable has
  # selected a target, because many builds set it for unrelated reasons.
  defp device(os) do
    arch = variable("TARGET_ARCH") || host_arch()
    abi = variable("TARGET_ABI") || if(os == "linux" and host() =~ ~r/musl|alpine/, do: "musl")
    [arch, variable("TARGET_CPU"), os, abi] |> Enum.reject(&is_nil/1) |> Enum.join("-")
  end

  defp host_arch, do: if(host() == "win32", do: "x86_64", else: hd(String.split(host(), "-")))

  defp variable(name) do
    value = name |> System.get_env("") |> String.trim() |> String.downcase()
    if value != "", do: value
  end
end
