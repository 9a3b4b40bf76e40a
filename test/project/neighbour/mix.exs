defmodule Neighbour.MixProject do
  use Mix.Project

  def project do
    [
      app: :neighbour,
      version: "0.1.0",
      elixir: "~> 1.14",
      releases: [
        neighbour: [rel_templates_path: System.get_env("REL", "rel")],
        bare: [include_erts: false],
        rebooting: [include_erts: false, reboot_system_after_config: true]
      ],
      deps: [native_gossip: [path: "../../.."]]
    ]
  end

  def application, do: [mod: {Neighbour, []}, extra_applications: [:logger, :ssl]]
end
