defmodule NativeGossip.Test.Amount do
  @moduledoc """
  How often a test does what it does: a small number by default, the full one by the environment.
  """

  @spec from_env(String.t(), pos_integer) :: pos_integer
  def from_env(name, default) do
    case System.get_env(name, "") do
      "" -> default
      text -> String.to_integer(text)
    end
  end

  @doc "The seed of a test's random choices, `SEED` or 1."
  @spec seed() :: pos_integer
  def seed, do: from_env("SEED", 1)
end
