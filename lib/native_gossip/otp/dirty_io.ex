defmodule NativeGossip.Otp.DirtyIo do
  @moduledoc false

  @doc "How many dirty IO schedulers are free. It is negative while processes wait for one."
  @spec free() :: integer
  def free do
    # The last element counts the processes that run on such a scheduler or wait for one.
    :erlang.system_info(:dirty_io_schedulers) - List.last(:erlang.statistics(:active_tasks_all))
  end
end
