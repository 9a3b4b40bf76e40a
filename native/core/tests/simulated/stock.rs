//! Copies of heartbeats for the stock strategy: who gets them, and whom they must not affect.

use std::{net::SocketAddr, time::Duration};

use native_gossip_core::{
    Config, Engine, Event, Glob, Received, Refusal, Report, Secret,
    budget::CLUSTER_HEARTBEATS_PER_SECOND,
    packet::{self, Keyring},
};
use rand::{SeedableRng, rngs::StdRng};

use crate::simulation::{
    Cluster, GROUP, PORT, Plan, address,
    machine::{Machine, Packet, at, ip, name},
    millis, required, secs, settle, signing,
};

const HERE: &[(u32, &str)] = &[(2, "10.0.0.1")];
const THERE: &[(u32, &str)] = &[(2, "10.0.0.2")];

fn unsealed() -> Config {
    Config { seal: false, ..signing() }
}

fn labelled(config: Config) -> Config {
    Config { cluster: Some("blue".into()), ..config }
}

fn seed() -> SocketAddr {
    SocketAddr::new(ip("10.9.0.1"), PORT)
}

/// The heartbeat of a stock node that can meet nodes with this config.
fn stock_heartbeat(node: &str, config: &Config) -> Vec<u8> {
    let secrets: &[Secret] = if config.seal { &config.secrets } else { &[] };
    packet::encode(&name(node), &Keyring::new(secrets, None), [7; 16])
}

fn is_copy(packet: &Packet) -> bool {
    let mut reader = Engine::new(signing(), StdRng::seed_from_u64(1));
    reader.receive(at(secs(0)), ip("10.0.0.1"), &packet.bytes) == Received::StockCopy
}

fn copies(sent: &[Packet]) -> Vec<SocketAddr> {
    sent.iter().filter(|packet| is_copy(packet)).map(|packet| packet.to).collect()
}

/// Lets the time pass while `peer` is heard, and returns what `me` has sent.
fn pass_beside(me: &mut Machine, peer: &mut Machine, time: Duration) -> Vec<Packet> {
    let mut sent = Vec::new();
    for _ in 0..time.as_millis() {
        for packet in peer.pass(millis(1)) {
            me.hear("10.0.0.2", GROUP, &packet.bytes);
        }
        sent.extend(me.pass(millis(1)));
    }
    sent
}

#[test]
fn a_copy_is_the_term_alone_with_the_tags_118_and_119() {
    let mut me = Machine::new("a@h", unsealed(), HERE);
    assert_eq!(me.next_packet(is_copy), b"heartbeat::\x83t\0\0\0\x01v\0\x04nodew\x03a@h");
}

#[test]
fn a_node_that_is_alone_sends_copies_once_nodes_of_ours_would_have_answered() {
    let group = SocketAddr::new(GROUP, PORT);
    for (config, paths) in [
        (signing(), vec![group, seed()]),
        (unsealed(), vec![group, seed()]),
        (Config::default(), vec![seed()]),
    ] {
        let seals = config.seal && !config.secrets.is_empty();
        let mut me = Machine::new("me@here", config, HERE);
        me.node.set_seeds(at(secs(0)), vec![vec![seed()]]);
        assert_eq!(copies(&me.pass(millis(100))), []);
        let sent = me.pass(millis(400));
        assert!(copies(&sent).starts_with(&paths), "{:?}", copies(&sent));
        assert!(sent.iter().all(|packet| packet.bytes.starts_with(b"heartbeat::") != seals));
    }
}

#[test]
fn a_node_is_not_alone_while_a_silent_peer_is_connected() {
    let mut me = Machine::new("me@here", signing(), HERE);
    me.hear("10.0.0.2", GROUP, &Machine::new("peer@there", signing(), THERE).next_heartbeat());
    me.node.report(at(me.now), &name("peer@there"), Report::Watched);
    assert_eq!(copies(&me.pass(secs(60))), []);
    me.node.report(at(me.now), &name("peer@there"), Report::Down);
    assert_ne!(copies(&me.pass(secs(1))), []);
}

#[test]
fn seeds_that_resolve_late_also_have_time_to_answer() {
    let mut me = Machine::new("me@here", signing(), HERE);
    me.pass(secs(10));
    me.node.set_seeds(at(me.now), vec![vec![seed()]]);
    let sent = me.pass(millis(100));
    assert!(sent.iter().any(|packet| packet.to == seed()));
    assert_eq!(copies(&sent), []);
}

#[test]
fn a_node_with_a_label_or_allow_only_sends_copies_after_it_has_heard_a_stock_node() {
    let allowing = Config { allow: vec![Glob::new("stock@*")], ..signing() };
    for config in [labelled(signing()), labelled(Config::default()), allowing] {
        let mut me = Machine::new("me@here", config.clone(), HERE);
        me.node.set_seeds(at(secs(0)), vec![vec![seed()]]);
        assert_eq!(copies(&me.pass(secs(60))), []);
        me.hear("10.0.0.3", GROUP, &stock_heartbeat("stock@there", &config));
        assert_eq!(copies(&me.pass(millis(60))), [SocketAddr::new(GROUP, PORT), seed()]);
    }
}

#[test]
fn a_node_that_requires_signatures_sends_no_copy_and_answers_no_stock_node() {
    let [mut me, mut undisturbed] = [0, 1].map(|_| Machine::new("me@here", required(), HERE));
    for _ in 0..60 {
        me.hear("10.0.0.3", GROUP, &stock_heartbeat("stock@there", &required()));
        assert_eq!(me.pass(secs(1)).len(), undisturbed.pass(secs(1)).len());
    }
    assert_eq!(copies(&me.pass(secs(10))), []);
}

#[test]
fn a_node_that_is_rolled_back_gets_a_copy_at_once_and_for_30_seconds() {
    for config in [signing(), unsealed(), labelled(signing())] {
        let mut me = Machine::new("me@here", config.clone(), HERE);
        let mut peer = Machine::new("peer@there", config.clone(), THERE);
        let mut earlier = Machine::new("back@there", config.clone(), &[(2, "10.0.0.3")]);
        me.hear("10.0.0.3", GROUP, &earlier.next_heartbeat());
        assert_eq!(copies(&pass_beside(&mut me, &mut peer, secs(20))), []);

        let received = me.hear("10.0.0.3", GROUP, &stock_heartbeat("back@there", &config));
        assert_eq!(received, Some(Received::Refused(Refusal::Unsigned)));
        assert_ne!(copies(&pass_beside(&mut me, &mut peer, millis(60))), []);
        let sent = pass_beside(&mut me, &mut peer, millis(29_900));
        assert_eq!(2 * copies(&sent).len(), sent.len());
        pass_beside(&mut me, &mut peer, millis(100));
        assert_eq!(copies(&pass_beside(&mut me, &mut peer, secs(30))), []);
    }
}

#[test]
fn a_stock_node_that_could_not_read_copies_causes_none() {
    for (ours, theirs) in [(signing(), Config::default()), (unsealed(), signing())] {
        let mut me = Machine::new("me@here", labelled(ours), HERE);
        me.hear("10.0.0.3", GROUP, &stock_heartbeat("stock@there", &theirs));
        assert_eq!(copies(&me.pass(secs(20))), []);
    }
}

#[test]
fn a_stock_node_that_allow_excludes_gets_no_copies_which_would_make_it_dial() {
    let config = Config { allow: vec![Glob::new("app@*")], ..signing() };
    let mut me = Machine::new("app@here", config.clone(), HERE);
    me.hear("10.0.0.3", GROUP, &stock_heartbeat("stock@there", &config));
    assert_eq!(copies(&me.pass(secs(20))), []);
}

#[test]
fn only_the_first_heartbeat_of_stock_nodes_gets_an_early_answer() {
    let config = Config { heartbeat_interval: secs(100_000), ..signing() };
    let mut me = Machine::new("me@here", config.clone(), HERE);
    me.hear("10.0.0.3", GROUP, &Machine::new("back@there", signing(), THERE).next_heartbeat());
    me.pass(secs(5));
    let before = me.node.counters().sent;
    for _ in 0..20 {
        me.hear("10.0.0.3", GROUP, &stock_heartbeat("back@there", &config));
        me.pass(secs(1));
    }
    assert_eq!(me.node.counters().sent, before + 1);
}

#[test]
fn the_broadcast_address_that_replaces_the_group_gets_copies() {
    let mut network = Plan::default().network;
    (network.broadcast_only, network.multicast_addr) = (true, ip("10.0.0.255"));
    let mut me = Machine::with("me@here", signing(), HERE, &network);
    assert!(copies(&me.pass(secs(1))).contains(&network.target()));
}

#[test]
fn goodbyes_the_fallback_and_callers_get_no_copy() {
    let mut me = Machine::with("me@here", signing(), HERE, &Plan::child().network);
    me.pass(secs(10));
    me.hear("10.9.9.9", ip("10.0.0.1"), &stock_heartbeat("caller@there", &signing()));
    let sent = me.pass(secs(20));
    assert!(sent.iter().any(|packet| packet.to.ip() == ip("10.0.0.255")));
    assert_eq!(sent.iter().filter(|packet| packet.to.ip() == ip("10.9.9.9")).count(), 1);
    let copied = copies(&sent);
    assert!(!copied.is_empty() && copied.iter().all(|to| to.ip() == GROUP), "{copied:?}");

    me.node.drain(at(me.now));
    let goodbyes = me.pass(secs(5));
    assert!(!goodbyes.is_empty() && copies(&goodbyes).is_empty());
}

#[test]
fn a_copy_is_no_peer_no_twin_and_no_refusal() {
    for sender in ["other@there", "me@here"] {
        for (theirs, ours) in [
            (signing(), signing()),
            (signing(), labelled(required())),
            (unsealed(), signing()),
            (unsealed(), Config::default()),
        ] {
            let copy = Machine::new(sender, theirs, THERE).next_packet(is_copy);
            let mut me = Machine::new("me@here", ours, HERE);
            me.pass(millis(1));
            me.node.take_log();
            assert_eq!(me.hear("10.0.0.2", GROUP, &copy), Some(Received::StockCopy));
            assert_eq!(me.node.counters().received, 0);
            assert!(me.node.peers(at(me.now)).is_empty() && !me.node.has_events());
        }
    }
}

#[test]
fn copies_that_come_back_do_not_hide_that_a_node_is_deaf() {
    let mut me = Machine::new("me@here", signing(), HERE);
    let mut echoed = 0;
    for _ in 0..600 {
        for copy in me.pass(millis(100)).into_iter().filter(is_copy) {
            me.hear("10.0.0.1", GROUP, &copy.bytes);
            echoed += 1;
        }
        me.node.check_liveness(at(me.now), &mut me.wire);
    }
    let is_deaf = |event: &Event| matches!(event, Event::FaultRaised(f) if f.name() == "no_echo");
    assert!(echoed > 0 && me.node.take_log().iter().any(is_deaf));
}

#[test]
fn a_lone_node_does_not_miss_its_copies_and_rejoin() {
    let mut cluster = Cluster::new(1, &signing(), 1);
    cluster.pass(secs(600));
    assert!(cluster.stock_copies > 0 && cluster.beams[0].socket.left.is_empty());
    assert!(cluster.sent() < 300, "{} heartbeats", cluster.sent());
}

#[test]
fn a_cluster_of_ours_sends_no_copies_even_if_a_node_restarts() {
    for config in [Config::default(), signing(), unsealed(), labelled(Config::default())] {
        for seed in 0..10 {
            let mut cluster = settle(Cluster::new(4, &config, seed), seed);
            cluster.leave(1);
            cluster.start(1, &config);
            cluster.set_seeds(1, &[0]);
            cluster.pass(secs(10));
            // Plain nodes can't tell that it has restarted, so they don't answer it early.
            if config.secrets.is_empty() {
                cluster.stock_copies = 0;
            }
            cluster.pass(secs(60));
            assert!(cluster.is_full_mesh() && cluster.stock_copies == 0, "seed {seed}");
        }
    }
}

#[test]
fn copies_to_seeds_share_the_spacing_and_go_last() {
    let mut me = Machine::new("me@here", signing(), HERE);
    me.node.set_seeds(at(secs(0)), (0..100).map(|n| vec![(address(n, 1), PORT).into()]).collect());
    let mut are_copies = Vec::new();
    for _ in 0..20 {
        let to_seeds: Vec<_> = me.pass(secs(1)).into_iter().filter(|it| it.by.is_none()).collect();
        assert!(to_seeds.len() <= 125 + 32, "{} in a second", to_seeds.len());
        are_copies.extend(to_seeds.iter().map(is_copy));
    }
    assert_eq!(are_copies[..300], [[false; 100], [false; 100], [true; 100]].concat());
}

#[test]
fn a_stranger_cannot_make_a_node_among_10_000_send_more_than_its_share_and_the_copies() {
    const NODES: u32 = 10_000;
    let config = Config { max_peers: 50_000, ..labelled(Config::default()) };
    let mut me = Machine::new("me@here", config.clone(), HERE);
    let meet = |me: &mut Machine, node: &str| {
        me.hear("10.0.0.2", GROUP, &stock_heartbeat(node, &config));
        me.node.report(at(me.now), &name(node), Report::Watched);
    };
    (1..NODES).for_each(|n| meet(&mut me, &format!("n{n}@there")));
    me.pass(secs(120));

    // A pause of 31 s is the worst case, since each packet then starts the copies again.
    let (rounds, pause) = (200, secs(31));
    let mut sent = Vec::new();
    for _ in 0..rounds {
        me.hear("10.9.9.9", GROUP, &stock_heartbeat("stranger@there", &config));
        sent.extend(me.pass(pause));
    }
    let heartbeats = sent.len() - copies(&sent).len();
    let rate = heartbeats as f64 * f64::from(NODES) / (pause * rounds).as_secs_f64();
    assert!(rate <= 1.25 * f64::from(CLUSTER_HEARTBEATS_PER_SECOND), "{rate} a second");
    assert!((1..=heartbeats).contains(&copies(&sent).len()));
    assert_eq!(copies(&me.pass(secs(600))), []);
}
