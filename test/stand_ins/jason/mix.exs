defmodule JasonStandIn.MixProject do
  use Mix.Project

  def project, do: [app: :jason, version: "1.3.0", description: "stand-in", elixir: "~> 1.14"]
end
