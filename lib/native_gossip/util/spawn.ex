defmodule NativeGossip.Util.Spawn do
  @moduledoc false
  # The application may fill the VM's process table for a while. A process of ours that crashed
  # then would crash again after each restart, until its supervisor gave up and stopped the node.

  @doc "Starts a process. Returns nil if the VM has no room for it."
  @spec if_room((... -> term), [:link | {:priority, :low | :normal | :high | :max}]) :: pid | nil
  def if_room(function, options \\ []) do
    :erlang.spawn_opt(function, options)
  rescue
    SystemLimitError -> nil
  end
end
