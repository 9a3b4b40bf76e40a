defmodule NativeGossip.Options.Redacted do
  @moduledoc false
  # Keeps the secret out of error messages, and out of the child specs that supervisors store.
  #
  # A supervisor shows its child specs in its state and in the error of a failed start. So the
  # child `NativeGossip` wraps its options in this struct, whose `Inspect` implementation hides
  # them, and its child spec calls this module's `start_link/1`. A closure would hide the options
  # too, but it would stop working after a hot upgrade.
  #
  # Child specs outlive an upgrade, so keep this module's name, its struct and `start_link/1`.

  alias NativeGossip.Options.Size

  # This much of a wrong value is enough to recognise it.
  @shown_length 300

  @derive {Inspect, only: [:module]}
  @enforce_keys [:module, :options]
  defstruct @enforce_keys

  @typedoc "The `options` that `module` is started with."
  @type t :: %__MODULE__{module: module, options: keyword}

  @doc "Starts the module with its options, either as a child or as a strategy of libcluster."
  @spec start_link(t | [Cluster.Strategy.State.t()]) :: GenServer.on_start()
  def start_link(%__MODULE__{module: module, options: options}), do: module.start_link(options)

  def start_link([%{config: %__MODULE__{module: module, options: options}} = cluster]),
    do: module.start_link([%{cluster | config: options}])

  @doc "The options of a config, whether or not they are wrapped."
  @spec reveal(t | term) :: term
  def reveal(%__MODULE__{options: options}), do: options
  def reveal(options), do: options

  @doc "What an error message says instead of a value that may contain a secret."
  @spec placeholder() :: String.t()
  def placeholder, do: "a value that isn't shown because it may contain a secret"

  @doc """
  Inspects a wrong value for an error message. After a misplaced bracket, any value may contain
  other options, so it isn't shown if it contains the word "secret", "cookie" or "password".

      iex> NativeGossip.Options.Redacted.show(["db", secret: "hunter2"])
      "a value that isn't shown because it may contain a secret"
  """
  @spec show(term) :: String.t()
  def show(value) do
    text = Size.excess(value) || inspect(value)
    if text =~ ~r/secret|cookie|password/i, do: placeholder(), else: shorten(text)
  end

  defp shorten(text) when byte_size(text) <= @shown_length, do: text
  defp shorten(text), do: String.slice(text, 0, @shown_length) <> "..."
end
