defmodule NativeGossip.Dev.Patience do
  @moduledoc """
  How long to wait for what should come, on a machine that takes longer for everything.

  `PATIENCE=10` makes each such wait ten times as long; `bin/test-on` sets it for an emulated
  processor.
  """

  @doc "This time, multiplied by `PATIENCE` (1)."
  @spec ms(non_neg_integer) :: non_neg_integer
  def ms(usual), do: usual * String.to_integer(System.get_env("PATIENCE", "1"))
end
