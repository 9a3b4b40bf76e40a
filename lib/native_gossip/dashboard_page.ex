defmodule NativeGossip.DashboardPage do
  @moduledoc """
  A page for Phoenix LiveDashboard with the open findings, a picture of the cluster, and the peers
  of the selected node. Add it to your router's `live_dashboard`. A generated app only has one in
  development: see [Phoenix](phoenix.md#the-page).

      live_dashboard "/dashboard",
        metrics: MyAppWeb.Telemetry,
        additional_pages: [cluster: NativeGossip.DashboardPage]

  Each refresh asks all nodes, like `NativeGossip.map/2`, and waits up to a second for them.
  """

  # These are the callbacks of Phoenix.LiveDashboard.PageBuilder. Without its macros, the page
  # works in whichever order the dependencies were added or compiled.

  import NativeGossip.Output.Html, only: [tag: 2, tag: 3]

  alias NativeGossip.{ClusterMap, RemoteMap}
  alias NativeGossip.ClusterMap.Html

  @timeout_ms 1_000

  @doc false
  @spec __page_live__(:refresher?) :: true
  def __page_live__(:refresher?), do: true

  @doc false
  @spec init(term) :: {:ok, %{}}
  def init(_options), do: {:ok, %{}}

  @doc false
  @spec menu_link(map, map) :: {:ok, String.t()}
  def menu_link(_session, _capabilities), do: {:ok, "Cluster"}

  # LiveView only renders again if an assign has changed. Each refresh changes `page`, so this can
  # fetch the data itself.
  @doc false
  @spec render(%{:page => map, optional(atom) => term}) :: NativeGossip.Output.Html.t()
  def render(%{page: %{node: node}}) do
    case RemoteMap.topologies(node, @timeout_ms) do
      {:ok, []} -> notice("#{node} runs no topology of native_gossip")
      {:ok, names} -> tag(:div, Enum.map(names, &topology(node, &1)))
      {:error, sentence} -> notice(sentence)
    end
  end

  defp topology(node, topology) do
    case RemoteMap.survey(node, topology, @timeout_ms, 2 * @timeout_ms) do
      {:ok, survey} ->
        map = ClusterMap.assemble(survey, DateTime.utc_now(), _omitted = [])
        Html.body(map, Enum.filter(map.nodes, &(&1.name == map.node)))

      {:error, sentence} ->
        notice(sentence)
    end
  end

  defp notice(text),
    do: tag(:div, [class: "alert alert-warning"], Enum.join(String.split(text), " ") <> ".")
end
