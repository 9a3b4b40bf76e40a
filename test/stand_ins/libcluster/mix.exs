defmodule LibclusterStandIn.MixProject do
  use Mix.Project

  def project do
    [
      app: :libcluster,
      version: "3.3.0",
      description: "stand-in",
      elixir: "~> 1.14",
      deps: [jason: [path: "../jason"], telemetry: [path: "../telemetry"]]
    ]
  end

  def application, do: [extra_applications: [:logger, :crypto]]
end
