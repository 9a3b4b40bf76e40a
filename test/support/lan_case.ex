defmodule NativeGossip.Test.LanCase do
  @moduledoc """
  The frame of a test on hosts of its own: a network before it, and nothing of it left behind.

      use NativeGossip.Test.LanCase

  Each test is given `%{network: network}`; see `NativeGossip.Dev.Lan`. It is skipped, with the
  reason, where namespaces cannot be made, or where the option `:skip` holds a reason.

  Networks share nothing and most of a test is waiting, so these tests run concurrently, unless
  `:async` is false.
  """
  defmacro __using__(options) do
    quote do
      use ExUnit.Case, async: unquote(Keyword.get(options, :async, true))

      @moduletag :linux
      @moduletag skip: NativeGossip.Test.Requirement.netns() || unquote(options[:skip])

      setup do
        {:ok, network} = NativeGossip.Dev.Network.start()
        on_exit(fn -> assert NativeGossip.Dev.Network.stop(network) == [] end)
        {:ok, network: network}
      end
    end
  end
end
