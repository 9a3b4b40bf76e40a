defmodule NativeGossip.Resolve.TargetTest do
  use ExUnit.Case, async: true

  doctest NativeGossip.Resolve.Target
end
