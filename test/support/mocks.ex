defmodule NativeGossip.Test.Mocks do
  @moduledoc """
  Mocks as an application's tests make them. They affect the whole VM and can't be undone, so only
  use them in a VM that belongs to one test.
  """

  @doc """
  Replaces these modules with ones that have no functions. Like meck, they also record a call if
  the caller catches its error.
  """
  @spec install([module]) :: :ok
  def install(modules) do
    mocks = for module <- modules, do: {module, compile(module)}

    Enum.each(mocks, fn {module, code} ->
      {:module, ^module} = :code.load_binary(module, ~c"mock", code)
    end)
  end

  @doc "The first function that was called on a mock, with the caller's stack, or nil."
  @spec first_call :: {module, atom, {:current_stacktrace, list}} | nil
  def first_call, do: :persistent_term.get(__MODULE__, nil)

  defp compile(module) do
    source = ~c"""
    '$handle_undefined_function'(Name, _Arguments) ->
        Call = {'#{module}', Name, process_info(self(), current_stacktrace)},
        First = persistent_term:get('#{__MODULE__}', Call),
        persistent_term:put('#{__MODULE__}', First),
        error(undef).
    """

    {:ok, tokens, _end} = :erl_scan.string(source)
    {:ok, function} = :erl_parse.parse_form(tokens)
    forms = [{:attribute, 1, :module, module}, function]
    {:ok, ^module, code} = :compile.forms(forms, [:export_all])
    code
  end
end
