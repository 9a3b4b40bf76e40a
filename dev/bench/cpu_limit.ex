defmodule NativeGossip.Bench.CpuLimit do
  @moduledoc "Limits the CPU time of a process as a container does, with a cgroup of its own."

  alias NativeGossip.Dev.OsProcess

  @root "/sys/fs/cgroup"

  # The kernel's default period.
  @period_us 100_000

  @doc "Gives each process so many thousandths of a core while the function runs."
  @spec during([OsProcess.id()], pos_integer | nil, function) :: term
  def during(_ids, nil, function), do: function.()

  def during(ids, thousandths, function) do
    Enum.each(ids, &limit(&1, thousandths))
    function.()
  after
    Enum.each(ids, &lift/1)
  end

  defp limit(id, thousandths) do
    quota = if version_1?(), do: "cpu.cfs_quota_us", else: "cpu.max"
    File.mkdir!(group(id))
    File.write!(Path.join(group(id), quota), "#{div(@period_us * thousandths, 1000)}")
    File.write!(Path.join(group(id), "cgroup.procs"), "#{id}")
  end

  defp lift(id) do
    _unless_ended = File.write(Path.join(parent(), "cgroup.procs"), "#{id}")
    File.rmdir(group(id))
  end

  defp group(id), do: Path.join(parent(), "native_gossip_bench_#{id}")
  defp parent, do: if(version_1?(), do: "#{@root}/cpu", else: @root)
  defp version_1?, do: File.exists?("#{@root}/cpu/cpu.cfs_quota_us")
end
