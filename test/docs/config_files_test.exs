defmodule NativeGossip.Docs.ConfigFilesTest do
  @moduledoc "The config files of the manual and of the strategy's docs."
  use ExUnit.Case, async: true

  @blocks for page <- ["README.md" | Path.wildcard("docs/*.md")],
              [_, code] <- Regex.scan(~r/^```elixir\n(.*?)^```/ms, File.read!(page)),
              do: code

  setup do
    {:docs_v1, _, _, _, %{"en" => text}, _, _} = Code.fetch_docs(NativeGossip.Strategy)
    [example] = Regex.run(~r/^    # config.*?(?=^\S)/ms, text)
    %{files: Enum.filter([String.trim(example) | @blocks], &(&1 =~ ~r/^\s*config :/m))}
  end

  test "each is whole, and says where it belongs", %{files: files} do
    assert length(files) > 2

    for code <- files do
      assert code =~ ~r"\A# config/\w+\.exs"
      code = String.replace(code, ~r/System.fetch_env!\("\w+"\)/, ~s("from the environment"))
      assert Keyword.keyword?(Config.Reader.eval!("config.exs", code, env: :prod))
    end
  end

  test "the snippet for two secrets gives a valid option, also if the second has no value" do
    code = NativeGossip.Test.Manual.block("docs/changing.md", "two secrets")

    for {variables, secrets} <- [
          {%{"GOSSIP_SECRET" => "a", "GOSSIP_SECRET_2" => "b"}, ["a", "b"]},
          {%{"GOSSIP_SECRET" => "a", "GOSSIP_SECRET_2" => ""}, ["a"]},
          {%{"GOSSIP_SECRET" => "a"}, ["a"]},
          {%{}, []}
        ] do
      code = String.replace(code, "System.get_env(", "Map.get(variables, ")
      {secret, _binding} = Code.eval_string(code, variables: variables)
      assert NativeGossip.Options.validate!([secret: secret], :lan).secret == secrets
    end
  end

  test "only runtime.exs has a secret, which would otherwise be that of the build", %{
    files: files
  } do
    assert [_ | _] = secretive = Enum.filter(files, &(&1 =~ "secret:"))
    for code <- secretive, do: assert(code =~ ~r"\A# config/runtime\.exs")
  end
end
