defmodule NativeGossip.Options do
  alias NativeGossip.Options.{Address, Keys, Rules, Type}

  # Each heartbeat is sent to every seed: with 256 that is 100 packets a second from one node, and a whole cluster is
  # meant to send 200.
  @max_seeds 256

  @schema [
    port: [
      type: {:integer, 1..65_535},
      default: 45_892,
      doc: "UDP port to listen on and to send to"
    ],
    if_addr: [
      type: :address,
      default: {0, 0, 0, 0},
      doc:
        "address to bind; `::` by default if `multicast_addr` is IPv6. Except on Windows, a socket that is bound " <>
          "to an address of the host receives no multicast"
    ],
    multicast_if: [
      # More than a socket can join on Linux (20, unless net.ipv4.igmp_max_memberships is raised).
      type: {:list, :interface, 64},
      default: nil,
      doc:
        "interfaces on which to join the group and to send; `:all` for all that are up. By default they follow the route and the node's name"
    ],
    multicast_addr: [
      type: :address,
      default: {233, 252, 1, 32},
      doc: "multicast group. Any other IPv4 address means broadcast"
    ],
    multicast_ttl: [
      type: {:integer, 0..255},
      default: 1,
      doc: "TTL (IPv6: hop limit) of the packets sent; 1 keeps them on the LAN"
    ],
    broadcast_only: [
      # The stock strategy takes nil for false.
      type: {:one_of, [true, false, nil]},
      default: false,
      doc: "send to a broadcast address, and join no group"
    ],
    broadcast_fallback: [
      type: {:one_of, [true, false]},
      default: false,
      doc: "also broadcast on IPv4 interfaces on which multicast doesn't seem to work"
    ],
    secret: [
      # Each packet may have to be tried with every secret.
      type: {:list, :secret, 8},
      default: nil,
      doc:
        "encrypts and signs heartbeats, which are plain text without it. With a list, the first one encrypts and " <>
          "signs, and each of them decrypts and verifies, so a secret can be replaced node by node"
    ],
    seal: [
      type: {:one_of, [true, false]},
      default: true,
      doc:
        "with a secret, `false` sends heartbeats signed but not encrypted, and accepts plain ones: a step from a " <>
          "plain cluster to an encrypted one"
    ],
    authentication: [
      type: {:one_of, [:compatible, :required]},
      default: :compatible,
      doc:
        "`:required` accepts only signed heartbeats, and no recordings older than a minute; `:compatible` also " <>
          "accepts heartbeats of the stock strategy"
    ],
    cluster: [
      type: :label,
      default: nil,
      doc:
        "label of the cluster: heartbeats with another label are ignored, so clusters can share a group. The label " <>
          "is part of the key that signs heartbeats"
    ],
    allow: [
      # The name in each heartbeat is compared with every pattern.
      type: {:list, :pattern, 64},
      default: nil,
      doc:
        "accept only nodes whose names match; `*` stands for any characters, `?` for one. Other names never become " <>
          "atoms. By default all nodes are accepted"
    ],
    seeds: [
      type: {:list, :seed, @max_seeds},
      default: [],
      doc:
        "hosts or broadcast addresses that get heartbeats in addition to the group, at `port` unless they have " <>
          "one of their own. Host names are resolved regularly"
    ],
    resolve: [
      type: {:one_of, [true, false]},
      default: false,
      doc:
        "also dial peers where their heartbeats come from, and without asking their epmd. Needs a secret"
    ],
    heartbeat_interval: [
      type: {:integer, 1..3_600_000},
      default: 5_000,
      doc: "longest pause between two heartbeats in ms; the pauses are random"
    ],
    down_after: [
      type: {:integer, 2_000..3_600_000},
      default: nil,
      doc:
        "disconnect a peer after this many ms without a heartbeat or any other sign of life, instead of waiting for `net_ticktime`. That makes netsplits more likely"
    ],
    max_peers: [
      type: {:integer, 1..100_000},
      default: 4_096,
      doc:
        "how many node names to remember. As many new names are accepted at once (a quarter of them, at least 16, " <>
          "from one address), then one more every 10 s"
    ],
    receive_limit: [
      type: {:integer, 1..1_000_000},
      default: 200_000,
      doc: "packets processed per second; the kernel drops the rest"
    ],
    warn_unnamed: [
      type: {:one_of, [true, false]},
      default: true,
      doc: "warn if this node gets no name; `false` for the child `NativeGossip`"
    ],
    warn_interfaces: [
      type: {:one_of, [true, false]},
      default: true,
      doc:
        "warn about an interface that can't be used, although another one works. Always off with IPv6 or " <>
          "`broadcast_fallback`, and always on for interfaces that `multicast_if` lists"
    ],
    probe: [
      type: {:one_of, [true, false]},
      default: true,
      doc: "if a node can't be connected to, find out why and log it"
    ]
  ]

  @moduledoc """
  Validates the options of `NativeGossip.Strategy`, which lists them.

  The strategy does this when it starts. You can call it yourself to check a config before you deploy it:

      NativeGossip.Options.validate!([port: 0], :lan)
      ** (ArgumentError) topology :lan, option :port of NativeGossip.Strategy: expected an integer from 1 to 65535, got: 0
  """

  @derive {Inspect, except: [:secret]}
  defstruct for {name, spec} <- @schema, do: {name, spec[:default]}

  @typedoc """
  Valid options with all defaults. All addresses are of the same family. `allow` is empty if all names are accepted.
  """
  @type t :: %__MODULE__{
          port: :inet.port_number(),
          if_addr: :inet.ip_address(),
          multicast_if: nil | :all | [:inet.ip_address() | String.t()],
          multicast_addr: :inet.ip_address(),
          multicast_ttl: 0..255,
          broadcast_only: boolean,
          broadcast_fallback: boolean,
          secret: [binary],
          seal: boolean,
          authentication: :compatible | :required,
          cluster: String.t() | nil,
          allow: [String.t()],
          seeds: [{:inet.ip_address() | String.t(), :inet.port_number()}],
          resolve: boolean,
          heartbeat_interval: pos_integer,
          down_after: pos_integer | nil,
          max_peers: pos_integer,
          receive_limit: pos_integer,
          warn_unnamed: boolean,
          warn_interfaces: boolean,
          probe: boolean
        }

  @hidden "a value that isn't shown because it may contain a secret"

  @doc """
  Returns the options as a Markdown table.
  """
  @spec table() :: String.t()
  def table do
    rows =
      for {name, spec} <- @schema do
        default = if spec[:default] == nil, do: "none", else: "`#{inspect(spec[:default])}`"
        "| `#{name}` | #{default} | #{Type.expected(spec[:type])} | #{spec[:doc]} |\n"
      end

    "| option | default | forms | meaning |\n|---|---|---|---|\n#{rows}"
  end

  @doc """
  Validates the `config` of a topology and fills in the defaults.

  Raises `ArgumentError` if a value is wrong, or if a key is a near miss of an option that protects the cluster. The
  message says what was given and what was expected, and never shows a secret.
  """
  @spec validate!(keyword, topology :: atom) :: t
  def validate!(config, topology) do
    check_keys!(config, topology)
    values = for {name, spec} <- @schema, do: {name, value!(config, name, spec, topology)}
    options = __MODULE__ |> struct!(values) |> complete(config)

    case Rules.conflict(options) do
      nil -> options
      {name, expected, given} -> refuse!(topology, "option #{inspect(name)}", expected, given)
    end
  end

  @typedoc "How heartbeats are sent: encrypted and signed, only signed, or plain."
  @type heartbeat_form :: :sealed | :signed | :plain

  @doc false
  @spec heartbeat_form(t) :: heartbeat_form
  def heartbeat_form(%__MODULE__{secret: []}), do: :plain
  def heartbeat_form(%__MODULE__{seal: false}), do: :signed
  def heartbeat_form(%__MODULE__{}), do: :sealed

  @doc false
  @spec max_seeds() :: 256
  def max_seeds, do: @max_seeds

  defp check_keys!(config, topology) do
    if not Keyword.keyword?(config), do: refuse!(topology, "config", "a keyword list", @hidden)

    case Keys.near_miss(config, Keyword.keys(@schema)) do
      nil ->
        :ok

      {key, option} ->
        given =
          "#{inspect(key)}; did you mean #{inspect(option)}? Without it, the cluster is less protected"

        refuse!(topology, "config", "a known option", given)
    end
  end

  defp value!(config, name, spec, topology) do
    given = Keyword.get(config, name, spec[:default])
    cleaned = Type.clean(spec[:type], given)

    case parse(spec, cleaned) do
      {:ok, value} ->
        value

      {:error, wrong} ->
        # `wrong` may be one element of a list. A whole value is quoted as the user wrote it.
        quoted = if wrong === cleaned, do: given, else: wrong

        refuse!(
          topology,
          "option #{inspect(name)}",
          Type.expected(spec[:type]),
          shown(name, quoted) <> advice(wrong)
        )
    end
  end

  # No type accepts nil, so it is only valid where it is the default.
  defp parse(spec, value) do
    if value === spec[:default], do: {:ok, value}, else: Type.parse(spec[:type], value)
  end

  # Fills in what depends on other options, and gives each option one form.
  defp complete(options, config) do
    %{
      options
      | if_addr: if_addr(options, config),
        multicast_if: multicast_if(options),
        broadcast_only:
          options.broadcast_only == true or not Address.multicast?(options.multicast_addr),
        warn_interfaces: warn_interfaces?(options),
        secret: List.wrap(options.secret),
        allow: List.wrap(options.allow),
        seeds: Enum.map(options.seeds, fn {host, port} -> {host, port || options.port} end)
    }
  end

  defp if_addr(options, config) do
    if config[:if_addr],
      do: options.if_addr,
      else: Address.unspecified(Address.family(options.multicast_addr))
  end

  defp multicast_if(%{multicast_if: nil}), do: nil

  defp multicast_if(%{multicast_if: interfaces}),
    do: if(:all in interfaces, do: :all, else: interfaces)

  defp warn_interfaces?(options) do
    cond do
      is_list(multicast_if(options)) -> true
      # Many interfaces have an IPv6 address without carrying multicast.
      Address.family(options.multicast_addr) == :inet6 -> false
      options.broadcast_fallback -> false
      true -> options.warn_interfaces
    end
  end

  # The only strings that are refused as secrets are blank.
  defp shown(:secret, wrong) when not is_binary(wrong) and wrong != [], do: @hidden
  defp shown(_name, wrong), do: inspect(wrong)

  defp advice({:system, _variable}), do: "; read the variable with System.fetch_env!/1"
  defp advice({:system, variable, _default}), do: advice({:system, variable})

  defp advice(wrong) do
    if Type.charlist?(wrong) do
      "; this is a charlist: write a string, in double quotes"
    else
      ""
    end
  end

  @spec refuse!(atom, String.t(), String.t(), String.t()) :: no_return
  defp refuse!(topology, what, expected, given) do
    raise ArgumentError,
          "topology #{inspect(topology)}, #{what} of NativeGossip.Strategy: " <>
            "expected #{expected}, got: #{given}"
  end
end
