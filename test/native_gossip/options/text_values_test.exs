defmodule NativeGossip.Options.TextValuesTest do
  @moduledoc "Configs as people really have them."
  use ExUnit.Case, async: true

  alias NativeGossip.{Events, Options}

  @secret [secret: "the secret of this test"]

  defp warnings(config) do
    for {name, fields} <- Options.Checks.warnings(Options.validate!(config, :lan), config),
        do: Events.sentence(name, fields)
  end

  test "a value from an environment variable works like a clean one" do
    for {option, text, clean} <- [
          {:port, "45893\n", 45_893},
          {:broadcast_only, "true", true},
          {:broadcast_only, "FALSE\r\n", false},
          {:resolve, "1", true},
          {:resolve, ":Any_Network\n", :any_network},
          {:authentication, "required", :required},
          {:authentication, ":required", :required},
          {:multicast_if, "all\n", :all},
          {:multicast_if, "eth0, eth1,", ["eth0", "eth1"]},
          {:multicast_addr, " 230.1.1.251\n", {230, 1, 1, 251}},
          {:allow, "a@*,b@*\n", ["a@*", "b@*"]},
          {:seeds, "10.0.0.1, db:4000\napp\n", ["10.0.0.1", {"db", 4000}, "app"]},
          {:seeds, "", []},
          {:seeds, nil, []},
          {:multicast_if, "", nil},
          {:multicast_if, "ALL", :all},
          {:allow, ~s("a@*", 'b@*'), ["a@*", "b@*"]},
          {:repair, "False\n", []},
          {:repair, "on", [:address, :sockets, :global]},
          {:repair, "global", :global},
          {:repair, ":sockets, GLOBAL\r\n", [:global, :sockets]}
        ],
        text <- [text, ~s("#{text}"), "'#{text}'\r\n", "“#{text}”"] do
      assert Options.validate!([{option, text} | @secret], :lan) ==
               Options.validate!([{option, clean} | @secret], :lan)
    end
  end

  test "both halves of a seed's pair may come from an env file" do
    for host <- ["10.0.0.6", ~s("10.0.0.6"\r\n), {10, 0, 0, 6}],
        port <- [4000, "4000", " '4000'\n"],
        seeds <- [{host, port}, [{host, port}]] do
      assert Options.validate!([seeds: seeds], :lan).seeds == [{{10, 0, 0, 6}, 4000}]
    end
  end

  test "the error about a pair says what a port must be, if the port is wrong" do
    refusal = &assert_raise(ArgumentError, fn -> warnings(seeds: [&1]) end).message

    for port <- [0, "65536", "http", "", nil, ~c"4000"],
        do: assert(refusal.({"db", port}) =~ "the port must be an integer from 1 to 65535")

    assert refusal.({"db", nil}) =~ "isn't set"
    refute refusal.({"10.0.0.300", "4000"}) =~ "the port must"
  end

  test "a wrong repair is named, with those that exist" do
    for {given, shown} <- [
          {"global,socket", ~s("socket")},
          {[:global, true], "true"},
          {"", ~s("")}
        ] do
      message = ~r/option :repair .* :global, :sockets, :address, got: #{shown}$/
      assert_raise ArgumentError, message, fn -> warnings(repair: given) end
    end
  end

  test "a secret is never split or trimmed" do
    assert Options.validate!([secret: "one, two\n"], :lan).secret == ["one, two\n"]
  end

  test "a secret and a label keep their quotes and capitals" do
    options = Options.validate!([secret: ~s("Secret"), cluster: ~s("Blue"\n)], :lan)
    assert {options.secret, options.cluster} == {[~s("Secret")], ~s("Blue")}
  end

  test "the command for a secret, which an env file doesn't run, gets a warning" do
    assert ["[secret_documented]" <> _] = warnings(secret: "$(openssl rand -hex 32)")
  end

  test "quotes don't make a wrong value valid" do
    for config <- [
          [allow: ~s("app@")],
          [multicast_if: ~s("10.0.0.0.5")],
          [multicast_if: ~s("10.0.0.5"), multicast_addr: "ff02::4747"]
        ] do
      [{option, _text} | _] = config
      assert_raise ArgumentError, ~r/#{option}/, fn -> Options.validate!(config, :lan) end
    end
  end

  test "the keys with which other strategies name their peers lead to seeds" do
    for key <-
          ~w(
            hosts nodes seed_nodes peers query dns_query service kubernetes_service_name
            kubernetes_selector
          )a do
      assert [warning] = warnings([{key, "x"}])
      assert warning =~ ~r/seeds.*not node names/
    end

    refute hd(warnings(min_nodes: 2)) =~ "seeds"

    for seeds <- [[:"app@10.0.0.5"], "app@db,app@web"] do
      assert_raise ArgumentError, ~r/the part after the @/, fn -> warnings(seeds: seeds) end
    end
  end

  test "options on the wrong level are to be moved, and aren't shown" do
    for {key, advice} <- [
          config: "up one level",
          topologies: "only keep the options",
          lan: "If it is a topology"
        ] do
      assert [warning] = warnings([{key, @secret}])
      assert warning =~ advice
      assert warning =~ "splits a running cluster"
      refute warning =~ @secret[:secret]
    end
  end

  test "an empty variable doesn't lift a restriction" do
    for option <- [:allow, :cluster, :authentication, :secret],
        text <- ["", "\n"] do
      assert_raise ArgumentError, ~r/option :#{option}/, fn -> warnings([{option, text}]) end
    end
  end

  test "an unknown or repeated key gets one warning" do
    assert [hosts, typo, twice] =
             warnings(hosts: [], hosts: [], if_address: "x", port: 1, port: 2)

    assert hosts =~ "[unknown_option] the option :hosts" and not (hosts =~ "Did you mean")
    assert typo =~ "Did you mean :if_addr?"
    assert twice =~ "[repeated_option] the option :port"
  end

  test "the options of other strategies don't stop the start" do
    for key <- ~w(service selector mode query timeout polling_interval multicast_loop namespace)a,
        do: assert([_] = warnings([{key, 1}]))
  end

  test "a secret whose variable isn't set is shown as nil, and the others aren't shown" do
    error =
      assert_raise ArgumentError, ~r/got: nil; .* isn't set/, fn ->
        warnings(secret: ["hunter2", nil])
      end

    refute error.message =~ "hunter2"
  end

  test "a near miss of a protective option stops the start, and its value isn't shown" do
    for key <-
          ~w(
            secrets secert SECRET gossip_secret auth authentification alow allowed_nodes
            clustr
          )a do
      error = assert_raise ArgumentError, ~r/did you mean/, fn -> warnings([{key, "hunter2"}]) end
      refute error.message =~ "hunter2"
      assert error.message =~ "split a running cluster"
    end
  end

  test "the stock strategy's way to only dial known nodes stops the start, and leads to allow" do
    for zero <- [0, "0", ~s("0"\n)] do
      assert_raise ArgumentError, ~r/:max_new_node_names .* option allow/, fn ->
        warnings(max_new_node_names: zero)
      end
    end
  end

  test "resolve needs a secret" do
    for value <- [true, :any_network] do
      assert_raise ArgumentError, ~r/:resolve .* a secret/, fn -> warnings(resolve: value) end
    end
  end
end
