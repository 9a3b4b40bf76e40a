defmodule NativeGossip.Test.Shell do
  @moduledoc "Runs scripts and recipes in a test's folder, with stand-ins for some programs."

  @doc """
  Returns what a script prints, and its exit status. As in a user's shell, a failed command
  doesn't end the script.
  """
  @spec run(Path.t(), script :: String.t()) :: {String.t(), non_neg_integer}
  def run(folder, script) do
    path = "#{stand_ins(folder)}:#{System.get_env("PATH")}"

    # `bin/test-latest` sets a library path that doesn't suit the system's openssl.
    env = [{"PATH", path}, {"LD_LIBRARY_PATH", nil}]
    script = "exec </dev/null\n" <> script
    System.cmd("sh", ["-c", script], cd: folder, env: env, stderr_to_stdout: true)
  end

  @doc "Returns what a script prints, or raises if one of its commands fails."
  @spec run!(Path.t(), script :: String.t()) :: String.t()
  def run!(folder, script) do
    case run(folder, "set -e\n" <> script) do
      {printed, 0} -> printed
      {printed, status} -> raise "exit status #{status} of:\n#{script}\n#{printed}"
    end
  end

  @doc "Replaces a program with a script, for all later runs in this folder."
  @spec stand_in(Path.t(), program :: String.t(), script :: String.t()) :: :ok
  def stand_in(folder, program, script) do
    file = Path.join(stand_ins(folder), program)
    File.mkdir_p!(Path.dirname(file))
    File.write!(file, "#!/bin/sh\n" <> script)
    File.chmod!(file, 0o755)
  end

  @doc "The names in a folder and below it, and the checksums of its files."
  @spec snapshot(Path.t()) :: String.t()
  def snapshot(folder), do: run!(folder, "find . -print -type f -exec cksum {} + | sort")

  defp stand_ins(folder), do: Path.expand(".stand_ins", folder)
end
