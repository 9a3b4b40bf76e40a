defmodule NativeGossip.Diagnosis.Probe.PortLookup do
  @moduledoc false
  # The step of a probe that finds a node's distribution port, once its address is known. It
  # implements epmd's protocol itself, so that it can see exactly how a lookup fails.

  alias NativeGossip.Diagnosis.Probe.{Dialling, Tcp}
  alias NativeGossip.Util.{Clock, Deadline}

  # Requests and the answer of epmd's protocol.
  @port_request ?z
  @port_answer ?w
  @names_request ?n

  # In bytes. The answer comes from the network, so its length needs a limit.
  @longest_answer 16_384

  @listed_names 8

  @doc """
  Returns `:ok` or the code of a finding, together with the facts. After `:ok`, they include the
  port.
  """
  @spec run(Dialling.t(), facts :: map) :: {atom, map}
  def run(_dialling, %{port: port} = facts) when port != nil, do: {:ok, facts}

  def run(%Dialling{epmd: module} = dialling, facts)
      when module in [:erl_epmd, NativeGossip.Epmd] do
    # If this node has a fixed port, Erlang dials all nodes on it and asks no epmd. That port
    # comes from -erl_epmd_port or, since OTP 27.2, from the configuration of kernel.
    case :erl_epmd.listen_port_please(~c"#{facts.name}", ~c"#{facts.host}") do
      {:ok, 0} -> ask_epmd(%{facts | epmd_port: dialling.epmd_port})
      {:ok, port} -> {:ok, %{facts | port: port, fixed_port?: true}}
    end
  end

  def run(%Dialling{epmd: module}, facts) do
    ask_module = fn -> module.port_please(~c"#{facts.name}", facts.address) end

    case Deadline.within(facts.timeout_ms, ask_module) do
      {:port, port, _version} -> {:ok, %{facts | port: port}}
      {:error, reason} -> {:epmd_module, %{facts | epmd_module: module, reason: reason}}
      other -> {:epmd_module, %{facts | epmd_module: module, reason: other}}
    end
  end

  defp ask_epmd(%{name: name} = facts) do
    case request(<<@port_request, name::binary>>, facts) do
      {:ok, <<@port_answer, 0, port::16, _::48, size::16, known::binary-size(size), _::binary>>}
      when port > 0 and known == name ->
        {:ok, %{facts | port: port}}

      {:ok, <<@port_answer, error, _::binary>>} when error > 0 ->
        {:name_unregistered, %{facts | registered: registered_names(facts)}}

      {:ok, _other} ->
        {:epmd_foreign, facts}

      :silent ->
        {:epmd_silent, facts}

      :refused ->
        {:epmd_refused, facts}

      :unanswered ->
        {:epmd_filtered, facts}

      {:unreachable, reason} ->
        {:host_unreachable, %{facts | reason: reason}}
    end
  end

  defp registered_names(facts) do
    case request(<<@names_request>>, facts) do
      {:ok, <<_epmd_port::32, lines::binary>>} ->
        names = for [_line, name] <- Regex.scan(~r/^name (.+) at port/m, lines), do: name
        Enum.take(names, @listed_names)

      _no_answer ->
        []
    end
  end

  defp request(request, facts) do
    case Tcp.connect({facts.address, facts.epmd_port}, [], facts.timeout_ms) do
      {:ok, socket} ->
        _ = :gen_tcp.send(socket, [<<byte_size(request)::16>>, request])
        read_all(socket, Clock.now() + facts.timeout_ms, "")

      failure ->
        failure
    end
  end

  # Epmd closes the connection after its answer.
  defp read_all(socket, deadline, answer) do
    case :gen_tcp.recv(socket, 0, max(deadline - Clock.now(), 0)) do
      {:ok, data} when byte_size(answer) < @longest_answer ->
        read_all(socket, deadline, answer <> data)

      {:error, :timeout} ->
        :silent

      _closed_or_too_long ->
        {:ok, answer}
    end
  end
end
