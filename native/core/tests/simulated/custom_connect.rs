//! A topology with a `connect` or `list_nodes` of its own, whose peers are checked again.

use std::iter;

use native_gossip_core::{
    Config, Event, NodeName, Report,
    packet::{self, Keyring},
};

use crate::simulation::{
    GROUP,
    machine::{Machine, at, name},
    millis, secs,
};

fn start() -> Machine {
    let config = Config { refresh_interval: Some(secs(5)), ..Config::default() };
    let mut me = Machine::new("me@here", config, &[(2, "10.0.0.1")]);
    me.pass(secs(5));
    me
}

fn hear(me: &mut Machine, source: &str, node: &NodeName) {
    me.hear(source, GROUP, &packet::encode(node, &Keyring::default(), [0; 16]));
}

#[test]
fn a_failed_recheck_is_a_disconnect() {
    let mut me = start();
    let peer = name("peer@there");
    for report in [Report::Connected, Report::Unreachable, Report::Connected] {
        hear(&mut me, "10.0.0.2", &peer);
        assert_eq!(me.node.next_announcement(at(me.now)), Some(peer.clone()));
        me.node.report(at(me.now), &peer, report);
        me.pass(secs(6));
    }
    let events = me.node.take_log();
    let of_peer: Vec<_> =
        events.iter().map(Event::name).filter(|name| name.starts_with("peer_")).collect();
    assert_eq!(of_peer, ["peer_connected", "peer_disconnected", "peer_connected"]);
}

#[test]
fn a_slow_connect_gets_to_every_peer_and_rechecks_them_in_turn() {
    let mut me = start();
    let peers: Vec<_> = (0..10).map(|n| name(&format!("p{n}@there"))).collect();
    let mut tried = Vec::new();
    while tried.len() < 2 * peers.len() {
        for peer in &peers {
            hear(&mut me, "10.0.0.2", peer);
        }
        let peer = me.node.next_announcement(at(me.now)).expect("a peer is due");
        me.pass(millis(2100));
        me.node.report(at(me.now), &peer, Report::Connected);
        tried.push(peer);
    }
    for round in tried.chunks_mut(peers.len()) {
        round.sort();
        assert_eq!(round, peers);
    }
}

#[test]
fn attempts_double_each_second_until_they_get_past_hosts_that_do_not_answer() {
    for (dead, delay_ms) in [(2, 0), (3, 1000), (20, 3000), (80, 5000)] {
        let mut me = start();
        let live = name("live@h");
        hear(&mut me, "10.0.0.2", &live);
        me.pass(millis(1));
        for n in 0..dead {
            hear(&mut me, &format!("10.0.0.{}", n + 10), &name(&format!("dead{n}@h")));
        }
        let began = me.now;
        while !iter::from_fn(|| me.node.next_announcement(at(me.now))).any(|node| node == live) {
            me.pass(millis(1));
        }
        assert!((me.now - began).abs_diff(millis(delay_ms)) <= millis(10), "{:?}", me.now - began);
    }
}
