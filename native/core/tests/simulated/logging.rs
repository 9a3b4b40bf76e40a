//! The log stays short, and still has a line for each peer that needs one.

use std::time::Duration;

use native_gossip_core::{
    Config, Event, NodeName, Report,
    packet::{self, Keyring},
};

use crate::simulation::{
    GROUP,
    machine::{Machine, at, name},
    secs,
};

fn started() -> Machine {
    let mut me = Machine::new("me@10.0.0.1", Config::default(), &[(2, "10.0.0.1")]);
    me.pass(secs(1));
    me.node.take_events();
    me
}

fn hear(me: &mut Machine, peer: &NodeName) {
    me.hear("10.0.0.2", GROUP, &packet::encode(peer, &Keyring::default(), [0; 16]));
}

/// The peer is heard, connects, and is lost after this time.
fn visit(me: &mut Machine, peer: &str, lasts: Duration) {
    let peer = name(peer);
    hear(me, &peer);
    me.node.report(at(me.now), &peer, Report::Watched);
    me.now += lasts;
    me.node.report(at(me.now), &peer, Report::Down);
    me.node.advance(at(me.now), &mut me.wire);
}

/// The lines about two flapping peers in an hour, after this many other names have come and gone.
fn lines_after(names: usize) -> usize {
    let mut me = started();
    for n in 0..names {
        visit(&mut me, &format!("worker{n}@10.0.0.2"), secs(60));
    }
    me.node.take_events();
    for _ in 0..360 {
        visit(&mut me, "app1@10.0.0.2", secs(5));
        visit(&mut me, "app2@10.0.0.2", secs(5));
    }
    let is_line =
        |event: &&Event| matches!(event, Event::PeerConnected(_) | Event::PeerDisconnected { .. });
    me.node.take_events().iter().filter(is_line).count()
}

#[test]
fn flapping_peers_are_logged_rarely_even_after_max_peers_names() {
    let [young, old] = [100, 4096].map(lines_after);
    assert!(old <= young + 4, "{young} lines after 100 names, {old} after 4096");
}

#[test]
fn each_unreachable_peer_is_logged_once_the_budget_allows_it() {
    let mut me = started();
    let peers: Vec<_> = (0..32).map(|n| name(&format!("app{n}@10.0.0.2"))).collect();
    let mut lines = 0;
    for _ in 0..360 {
        me.now += secs(10);
        me.node.advance(at(me.now), &mut me.wire);
        peers.iter().for_each(|peer| hear(&mut me, peer));
        while let Some(peer) = me.node.next_announcement(at(me.now)) {
            me.node.report(at(me.now), &peer, Report::Unreachable);
        }
        let events = me.node.take_events();
        lines += events.iter().filter(|event| matches!(event, Event::PeerUnreachable(_))).count();
    }
    assert_eq!(lines, 32, "in an hour");
}
