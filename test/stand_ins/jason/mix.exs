defmodule JasonStandIn.MixProject do
  @moduledoc """
  Has no code. It gives a release the same applications as with the real libcluster, which depends
  on jason.
  """
  use Mix.Project

  def project, do: [app: :jason, version: "1.1.0", elixir: "~> 1.14"]
end
