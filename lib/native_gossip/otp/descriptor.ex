defmodule NativeGossip.Otp.Descriptor do
  @moduledoc false
  # Asks Linux what one of this VM's file descriptors refers to. This doesn't touch the
  # descriptor, which may belong to the application by now.

  alias NativeGossip.Otp.DirtyIo

  @typedoc "As Linux writes it, for example `socket:[4711]`."
  @type inode :: charlist

  @doc "On a system without `/proc`, every descriptor looks closed."
  @spec inode(descriptor :: integer) :: {:ok, inode} | :closed | :unknown
  def inode(descriptor) do
    # `File.read_link/1` would wait for the file server, which the application may keep busy.
    # Even this call needs a dirty IO scheduler, and a repair must not wait for one.
    case DirtyIo.free() > 0 and :prim_file.read_link(~c"/proc/self/fd/#{descriptor}") do
      {:ok, inode} -> {:ok, inode}
      {:error, :enoent} -> :closed
      _busy_or_hidden -> :unknown
    end
  rescue
    UndefinedFunctionError -> :unknown
  end
end
