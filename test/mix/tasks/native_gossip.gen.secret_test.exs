defmodule Mix.Tasks.NativeGossip.Gen.SecretTest do
  # What goes to stderr is captured for all processes.
  use ExUnit.Case

  import ExUnit.CaptureIO

  alias Mix.Tasks.NativeGossip.Gen.Secret
  alias NativeGossip.Options

  # What the task writes to stdout and to stderr.
  defp run do
    test = self()
    usage = capture_io(:stderr, fn -> send(test, capture_io(fn -> Secret.run([]) end)) end)
    assert_received stdout
    {stdout, usage}
  end

  test "stdout has one line, a secret of 32 random bytes, and no secret comes twice" do
    secrets =
      for _ <- 1..20 do
        {stdout, _usage} = run()
        assert [secret, ""] = String.split(stdout, "\n")
        assert byte_size(Base.decode64!(secret)) == 32
        secret
      end

    assert Enum.uniq(secrets) == secrets
  end

  test "MIX_QUIET doesn't hide the secret" do
    shell = Mix.shell()
    on_exit(fn -> Mix.shell(shell) end)
    Mix.shell(Mix.Shell.Quiet)
    assert {<<_::binary-size(44), "\n">>, _usage} = run()
  end

  test "a strategy accepts the secret without a warning" do
    {stdout, _usage} = run()
    config = [secret: String.trim(stdout)]
    assert Options.Checks.warnings(Options.validate!(config, :lan), config) == []
  end

  test "stderr says what to do with the secret, and does not show it again" do
    {secret, usage} = run()
    assert usage =~ "every node"
    refute usage =~ String.trim(secret)
  end

  test "an argument is refused, so that no file is taken for written" do
    assert_raise Mix.Error, ~r/takes no arguments/, fn -> Secret.run(["secret.txt"]) end
  end
end
