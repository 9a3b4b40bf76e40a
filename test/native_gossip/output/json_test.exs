defmodule NativeGossip.Output.JsonTest do
  use ExUnit.Case, async: true

  alias NativeGossip.Output.Json

  test "maps, lists and scalars are encoded" do
    for {term, json} <- [
          {nil, "null"},
          {true, "true"},
          {:lan, ~S("lan")},
          {-12, "-12"},
          {0.5, "0.5"},
          {1.0e30, "1.0e30"},
          {[], "[]"},
          {%{}, "{}"},
          {[1, [2, []], %{}], "[1,[2,[]],{}]"},
          {%{"b" => 1, :a => %{1 => 2}}, ~S({"a":{"1":2},"b":1})}
        ] do
      assert Json.encode(term) == json
    end
  end

  test "the keys of a large map are sorted too" do
    keys = Enum.map(10..99, &"k#{&1}")
    json = Json.encode(%{inner: Map.new(keys, &{String.to_atom(&1), 0})})
    assert List.flatten(Regex.scan(~r/k\d+/, json)) == keys
  end

  test "no character can end a string, control a terminal, or break a line of JavaScript" do
    assert Json.encode(~S(a"b\c)) == ~S("a\"b\\c")
    assert Json.encode("\e\u009B\u2028\u202E") == ~S("\u001B\u009B\u2028\u202E")
    assert Json.encode(%{~S(") => 1}) == ~S({"\"":1})
  end

  test "invalid UTF-8 is escaped" do
    assert Json.encode(<<255, 0>>) == ~S("<<255, 0>>")
  end

  test "addresses are strings, other tuples lists, and structs maps" do
    assert Json.encode({10, 0, 0, 5}) == ~S("10.0.0.5")
    assert Json.encode({{0xFD00, 0, 0, 0, 0, 0, 0, 5}, 4000}) == ~S("[fd00::5]:4000")
    assert Json.encode({1_000, 0, 0, 5}) == "[1000,0,0,5]"
    assert Json.encode({:unsent, :eperm}) == ~S(["unsent","eperm"])
    assert Json.encode(1..2) == ~S({"first":1,"last":2,"step":1})
  end
end
