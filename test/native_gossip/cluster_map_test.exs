defmodule NativeGossip.ClusterMapTest do
  use ExUnit.Case, async: true

  import NativeGossip.Test.Answers

  alias NativeGossip.ClusterMap

  @a "a@10.0.0.5"
  @b "b@10.0.0.6"
  @c "c@10.0.0.7"

  defp found(replies), do: Enum.map(map(replies).findings, &{&1.code, &1.nodes})

  # Three connected nodes, and what each of them hears.
  defp three(hears) do
    for {name, peers} <- Enum.zip([@a, @b, @c], hears),
        do: answer(name, peers, connected: [@a, @b, @c] -- [name])
  end

  defp cluster(size, hears?) do
    for a <- 1..size,
        do: answer("n#{100 + a}@h", for(b <- 1..size, a != b, hears?.(a, b), do: "n#{100 + b}@h"))
  end

  test "comparing what nodes hear shows which end of a link is at fault" do
    for {hears, expected} <- [
          {[[@b, @c], [@a, @c], [@a, @b]], []},
          {[[@b, @c], [@c], [@a, @b]], one_way: [@b, @a]},
          {[[@b, @c], [peer(@a, heard_ms: 31_000), @c], [@a, @b]], one_way: [@b, @a]},
          {[[@c], [@c], [@a, @b]], apart: [@a, @b]},
          {[[@b, @c], [], [@a, @b]], hears_nobody: [@b]},
          {[[@c], [@a, @c], [@a]], heard_by_nobody: [@b]}
        ],
        do: assert(found(three(hears)) == expected)

    assert length(found(cluster(200, &(&1 > 100 == &2 > 100)))) == 100
  end

  test "if `global` cuts because of a pair, only the nodes that can be at fault are marked" do
    cut = &[record(code: "kept_apart", level: "warning", nodes: &1, seen: "#{&1}", fix: "")]
    faulty = &(map(&1).findings |> Enum.flat_map(fn it -> it.faulty end) |> Enum.uniq())

    # The third node keeps restarting. Each of the others learns that its neighbour has lost it.
    for c <- [[answer(@c, [@a, @b], findings: [])], []] do
      a = answer(@a, [@b, @c], findings: cut.([@b, @c]))
      assert faulty.([a, answer(@b, [@a, @c], findings: cut.([@a, @c])) | c]) == [@c]
      refute @b in faulty.([a, answer(@b, [@a, @c], findings: []) | c])
    end

    apart = for name <- [@b, @c], do: answer(name, [@a], findings: [])
    assert faulty.([answer(@a, [@b, @c], findings: cut.([@b, @c])) | apart]) == [@b, @c]
  end

  test "connected nodes needn't hear each other if all their seeds answer" do
    level = fn changes ->
      a = answer(@a, [@c], Keyword.merge([connected: [@b, @c], seeds_answer: true], changes))

      map =
        map([a, answer(@b, [@c], connected: [@a, @c], seeds_answer: true), answer(@c, [@a, @b])])

      [%{code: :apart, level: level}] = map.findings
      {level, ClusterMap.html(map) =~ ~r/<title>not (heard|connected)/}
    end

    assert level.([]) == {:info, false}
    assert level.(seeds_answer: false) == {:warning, true}
    assert level.(connected: [@c]) == {:warning, true}
  end

  test "a long name is cut in its middle, unless only that tells it from another" do
    long = String.duplicate("x", 60)
    alike = for n <- 1..2, do: "app@#{long}#{n}#{long}"
    text = "#{map(Enum.map(["app@#{long}#{long}-q8w7z" | alike], &answer(&1, [])))}"
    assert text =~ ~r/^app@x+\.\.\.x+-q8w7z /m
    for name <- alike, do: assert(text =~ "\n#{name} ")
  end

  test "a node is only missed if it is known to send" do
    stock = reply(@c, :stock_or_none)
    assert found(three([[@b], [@a]]) ++ [stock]) == [stock_or_none: [@c]]
    assert found(three([[@b, @c], [@a]]) ++ [stock]) == [not_heard: [@b, @c], stock_or_none: [@c]]
    assert found(three([[@b], [@a]]) ++ [answer(@c, [@a, @b], draining: true)]) == []
  end

  test "a node whose peers are unknown has a finding that says why" do
    for {other, code, complete?} <- [
          {reply(@b, :no_answer), :no_answer, false},
          {reply(@b, :from_a_newer_version), :failed, false},
          {%{reply(@b, :answered) | answer: :nonsense}, :failed, false},
          {answer(@b, [], runs: false), :no_topology, true}
        ] do
      assert found([answer(@a, []), other]) == [{code, [@b]}]
      assert ClusterMap.complete?(map([answer(@a, []), other])) == complete?
    end

    assert found([answer(@a, [peer(@b, heard_ms: 99_000)], connected: [])]) == [gone: [@b]]
    b = answer(@b, [@a], connected: [@a, @c], hidden: ["console@h"])
    assert found([answer(@a, [@b]), b]) == [not_asked: [@c]]
  end

  test "a connection that neither node reports is unknown in every view" do
    unreadable = &%{reply(&1, :answered) | answer: :nonsense}

    for other <- [&reply(&1, :stock_or_none), &reply(&1, :no_answer), unreadable] do
      map = map([answer(@a, [@b, @c]), other.(@b), other.(@c)])
      assert "#{map}" =~ ~r/^#{@a} +all .*\n#{@b} +unknown +unknown/m
      assert ClusterMap.html(map) =~ ~r/<title>unknown<.*Grey links are unknown/
      refute ClusterMap.html(map) =~ "not connected"
      assert Enum.map(ClusterMap.to_map(map).nodes, & &1.connected) == [[@b, @c], nil, nil]
    end
  end

  test "a node that is gone has no unknown connections" do
    asker = answer(@a, [@b, peer(@c, state: "down", lost_ms: 9_000)], connected: [@b])
    assert "#{map([asker, reply(@b, :stock_or_none)])}" =~ ~r/^#{@c} +none /m
  end

  test "one end is enough to know a connection" do
    map = map([answer(@a, [@b, @c]), answer(@b, [@a]), reply(@c, :stock_or_none)])
    assert "#{map}" =~ ~r/^#{@c} +all but #{@b} /m
    refute ClusterMap.html(map) =~ "Grey links"
  end

  test "a finding that several nodes report appears once" do
    cookie = [findings: [record(code: "cookie", nodes: [@c], seen: "seen", fix: "Fix")]]
    map = map([answer(@a, [@b], cookie), answer(@b, [@a], cookie)])

    assert [%{code: :cookie, level: :warning, nodes: [@a, @b, @c]}] = map.findings
    assert "#{map}" =~ "- on #{@a}, #{@b}: [cookie] seen. Fix"
  end

  test "nodes that see the same are listed once, even if their advice differs" do
    filtered = &[findings: [record(code: "filtered", level: "info", seen: "seen", fix: &1)]]
    replies = [answer(@a, [@b], filtered.("One")), answer(@b, [@a], filtered.("Another"))]
    assert [%{code: :filtered, seen_by: [@a, @b]}] = map(replies).findings
  end

  test "advice fits the node that doesn't hear, or the asker if that node names no port" do
    fix = fn of_deaf_node ->
      asker = answer(@a, [@b], port: 4000, seeds: true)

      [%{code: :one_way, fix: fix}] =
        map([asker, answer(@b, [], [connected: [@a]] ++ of_deaf_node)]).findings

      fix
    end

    assert fix.([]) =~ ~r/UDP port 4000.*seed/
    assert fix.(port: 4001, seeds: true) =~ ~r/UDP port 4001.*seed/
    refute fix.(port: 4001, seeds: false) =~ "seed"
    refute fix.(port: 4001, loopback_only: true) =~ "firewall"
  end

  defp reports(code, nodes),
    do: [findings: for(node <- nodes, do: record(code: code, nodes: [node], seen: "to #{node}"))]

  test "a problem on all links of one node is one finding at that node, from either side" do
    names = for n <- 101..124, do: "n#{n}@h"

    [slow | quick] =
      for name <- names,
          do: &answer(name, [@c | names -- [name]], [connected: names -- [name]] ++ &1)

    others = [
      slow.(reports("not_connected", [@c])) | Enum.map(quick, & &1.(reports("cookie", [@c])))
    ]

    culprit = [answer(@c, names, [connected: []] ++ reports("cookie", names))]

    for map <- [map(others), map(culprit)] do
      assert [%{code: :cookie, faulty: [@c]}] = map.findings

      assert [[_, @c]] =
               Regex.scan(~r/<title>([^<]+)<.title><circle[^>]+#d1242f/, ClusterMap.html(map))
    end

    assert "#{map(others)}" =~ "- on 23 nodes: [cookie] to #{@c}."
    assert "#{map(culprit)}" =~ "[cookie] to n101@h, and the same with 23 more nodes."
  end

  test "a callback that hangs is the fault of its own node, and not of the peer that it is for" do
    hung = reports("callback_slow", [@c])
    healthy = answer(@c, [@a, @b])

    for {of_b, faulty} <- [{hung, [@a, @b]}, {[], [@a]}] do
      replies = [answer(@a, [@b, @c], hung), answer(@b, [@a, @c], of_b), healthy]
      assert [%{code: :callback_slow, faulty: ^faulty, seen_by: ^faulty}] = map(replies).findings
    end
  end

  test "a problem that both ends of one link report is one finding, and blames neither" do
    replies = [answer(@a, [@b], reports("clock", [@b])), answer(@b, [@a], reports("clock", [@a]))]
    assert [%{code: :clock, faulty: [], seen_by: [@a, @b]}] = map(replies).findings
  end

  test "a one-way link and a frozen node are reported once, and their links aren't green" do
    deaf = answer(@b, [peer(@a, heard_ms: 31_000)], reports("fell_silent", [@a]))
    assert found([answer(@a, [@b]), deaf]) == [one_way: [@b, @a]]

    frozen = [deaf, reply(@a, :no_answer)]
    assert found(frozen) == [no_answer: [@a]]
    assert ClusterMap.html(map(frozen)) =~ ">no answer</text>"
  end

  test "a node that went away without a goodbye is shown for ten minutes, without a warning" do
    gone = &map([answer(@a, [peer(@b, state: "down", lost_ms: &1)], connected: [])])
    assert [%{code: :gone, level: :info}] = gone.(12_000).findings

    for view <- [&ClusterMap.text/1, &ClusterMap.html/1] do
      assert view.(gone.(12_000)) =~ ~r/#{@b} .*gone for 12 s/
      refute view.(gone.(12_000)) =~ "Nothing wrong"
      for other <- [nil, 601_000], do: refute(view.(gone.(other)) =~ "gone for")
    end
  end

  test "answers of newer versions are read as far as they are understood" do
    findings = [record(code: "new", seen: String.duplicate("x", 9_000)), %{}, 7]

    newer =
      answer(@a, [], hears: [peer(@b, loss: "none"), 7], connected: [1 | 2], findings: findings)

    assert %{findings: [%{code: :fault, seen: seen}], nodes: [a, _b]} = map([newer])
    assert {byte_size(seen), a.connected, a.hears[@b].loss} == {600, [], nil}
  end

  test "IEx prints a table in words, and HTML and JSON say the same" do
    example = """
    node        connected to  hears               on    worst loss
    a@10.0.0.5  all           all                 eth0  0 %
    b@10.0.0.6  all           all but a@10.0.0.5  eth0  0 %
    c@10.0.0.7  all           all                 eth0  0 %
    """

    map = map(three([[@b, @c], [@c], [@a, @b]]))
    assert inspect(map) =~ example
    assert ClusterMap.html(map) =~ ~r/\[one_way\].*<svg.*<title>one way: #{@b} to #{@a}</s
    assert ClusterMap.json(map) =~ ~r/"complete":true.*"code":"one_way".*"hears":\[{/
  end

  test "a large map shows the nodes with findings" do
    text = ClusterMap.text(map(cluster(210, &({&1, &2} != {210, 2}))))
    assert text =~ "210 nodes, 210 answered, 200 drawn"
    assert text =~ ~r/^n310@h +all but n102@h +all but n102@h /m
  end

  test "text from other nodes can't control a terminal or a browser" do
    evil = "<script>\e[2J\u202E\"@h"
    findings = [record(seen: evil, fix: evil)]
    peers = [peer(evil, interface: evil), peer(<<255, "@h">>)]
    map = map([answer(@a, peers, version: evil, findings: findings)])
    refute ClusterMap.text(map) =~ ~r/\e|\x{202E}/u
    refute ClusterMap.html(map) =~ ~r/<script|"@h/
  end

  test "the picture shows a lossy link" do
    lossy = [findings: [record(code: "lossy", nodes: [@b], seen: "seen", fix: "Fix")]]
    assert ClusterMap.html(map([answer(@a, [@b], lossy), answer(@b, [@a])])) =~ ">lossy</text>"
  end
end
