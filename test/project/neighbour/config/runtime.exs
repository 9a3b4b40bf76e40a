import Config

config :libcluster,
  topologies: [
    loopback: [
      strategy: NativeGossip.Strategy,
      config: [
        port: String.to_integer(System.get_env("GOSSIP_PORT", "45892")),
        multicast_if: "127.0.0.1"
      ]
    ]
  ]
