defmodule NativeGossip.Test.Manual do
  @moduledoc "The recipes of the manual, so that tests run them as they stand there."

  @doc "The code block of a page whose first line is a comment with this title."
  @spec block(Path.t(), String.t()) :: String.t()
  def block(page, title) do
    [_, text] = Regex.run(~r/^```\w+\n([%#] #{Regex.escape(title)}\n.*?)^```/ms, File.read!(page))
    text
  end
end
