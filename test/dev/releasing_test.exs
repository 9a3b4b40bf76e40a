defmodule NativeGossip.Dev.ReleasingTest do
  @moduledoc "What the steps for a release in CONTRIBUTING.md rely on."
  use ExUnit.Case, async: true

  alias NativeGossip.Test.{Deployment, Shell}

  test "the workflow refuses a tag that isn't the version" do
    workflow = File.read!(".github/workflows/package.yml")
    [script] = Regex.run(~r/name: Check the tag\n +run: \|\n\K(?: {10}.*\n)+/, workflow)
    check = &Shell.run(".", "GITHUB_REF_NAME=#{&1}\n#{script}")
    version = Mix.Project.config()[:version]

    assert check.("v#{version}") == {"", 0}

    for tag <- ["v0.1.0", "v#{version}0", "v#{version}-rc.1"] do
      assert {printed, 1} = check.(tag)
      assert printed =~ tag
    end
  end

  test "tests depend on this checkout, whatever source the README names" do
    for source <- [~s(path: "../native_gossip"), ~s("~> 0.9")] do
      code = Deployment.from_checkout("{:native_gossip, #{source}}\n")
      assert Code.eval_string(code) == {{:native_gossip, path: File.cwd!()}, []}
    end
  end
end
