//! Clusters on a network without multicast.

use std::net::{Ipv4Addr, SocketAddr};

use native_gossip_core::{Config, Received, Refusal, Report, status::PeerState};

use crate::simulation::{
    Cluster, PORT, address,
    machine::{Machine, at, ip, name},
    millis, required, secs, signing,
};

fn without_multicast(size: usize, config: &Config) -> Cluster {
    let mut cluster = Cluster::new(size, config, 1);
    cluster.no_multicast = true;
    cluster
}

#[test]
fn one_seed_is_enough_even_if_a_clock_is_wrong() {
    for (config, skew) in [(Config::default(), 0), (required(), 0), (required(), -90_000)] {
        let mut cluster = without_multicast(2, &config);
        cluster.skew.insert(1, skew);
        cluster.pass(secs(10));
        cluster.set_seeds(1, &[0]);
        cluster.pass(secs(2));
        assert_eq!([0, 1].map(|n| cluster.peer(n).state), [const { PeerState::Connected }; 2]);
        cluster.pass(secs(600));
        assert!(cluster.peer(1).heard_ago <= secs(5));
    }
}

#[test]
fn a_caller_gets_no_more_than_it_sent_unless_it_is_proven_and_connected() {
    for (config, no_tcp, gets_all) in
        [(required(), false, true), (required(), true, false), (Config::default(), false, false)]
    {
        let mut cluster = without_multicast(2, &config);
        cluster.no_tcp = no_tcp;
        cluster.start(0, &Config { heartbeat_interval: millis(100), ..config });
        cluster.set_seeds(1, &[0]);
        cluster.pass(secs(60));
        let caller = cluster.beams[1].node.counters();
        assert!(caller.accepted > 0);
        assert_eq!(caller.accepted > caller.sent, gets_all, "{caller:?}");
    }
}

#[test]
fn a_broadcast_seed_of_one_node_is_answered_by_broadcast() {
    let mut cluster = without_multicast(5, &required());
    cluster.call(0, |node, now| node.set_seeds(now, vec![vec![(ip("10.0.255.255"), PORT).into()]]));
    cluster.wait_for("all have met", secs(1), |c| c.is_full_mesh() && c.have_all_heard());
    assert_eq!(cluster.unicasts, 0);
}

#[test]
fn a_caller_that_is_heard_in_the_group_gets_no_unicast() {
    let mut cluster = Cluster::new(2, &Config::default(), 1);
    cluster.call(1, |node, now| node.set_seeds(now, vec![vec![(address(0, 0), PORT).into()]]));
    cluster.pass(secs(600));
    assert!(cluster.unicasts <= cluster.beams[1].node.counters().sent + 1);
}

#[test]
fn every_one_of_many_seeds_gets_every_heartbeat() {
    let mut cluster =
        without_multicast(80, &Config { heartbeat_interval: millis(1000), ..required() });
    let all: Vec<_> = (0..80).collect();
    all.iter().for_each(|n| cluster.set_seeds(*n, &all));
    cluster.pass(secs(20));
    for n in all {
        let peers = cluster.beams[n].node.peers(cluster.moment(n));
        let missing: Vec<_> = peers.iter().filter_map(|peer| Some(peer.loss?.missing)).collect();
        assert_eq!(missing, [0; 79], "n{n}");
        assert_eq!(cluster.beams[n].node.counters().refused(Refusal::Replayed), 0);
    }
}

#[test]
fn an_unproven_caller_gets_a_heartbeat_in_compatible_mode_too() {
    let mut cluster = Cluster::new(2, &signing(), 1);
    // Without an address, `resolve` can't connect.
    (cluster.no_multicast, cluster.no_tcp) = (true, true);
    cluster.skew.insert(1, -90_000);
    cluster.set_seeds(1, &[0]);
    cluster.pass(secs(600));
    assert_eq!(cluster.dialable(0, 1), Some(vec![ip("10.0.0.2")]));
}

#[test]
fn a_broadcast_seed_causes_no_unicast_to_every_peer() {
    let mut cluster = Cluster::new(50, &required(), 1);
    cluster.no_multicast = true;
    let seed = SocketAddr::from((Ipv4Addr::BROADCAST, PORT));
    (0..50).for_each(|n| cluster.call(n, |node, now| node.set_seeds(now, vec![vec![seed]])));
    cluster.pass(secs(60));
    assert!(cluster.is_full_mesh());
    assert_eq!(cluster.unicasts, 0, "besides {} broadcasts", cluster.broadcasts);
}

#[test]
fn heartbeats_to_callers_end_once_no_node_has_a_seed() {
    for config in [required(), Config::default()] {
        let mut cluster = without_multicast(2, &config);
        cluster.set_seeds(1, &[0]);
        cluster.pass(secs(60));
        cluster.set_seeds(1, &[]);
        cluster.pass(secs(35));
        let before = cluster.unicasts;
        cluster.pass(secs(3600));
        assert_eq!(cluster.unicasts, before);
    }
}

#[test]
fn one_packet_causes_one_heartbeat_to_its_source_at_most() {
    let mut peer = Machine::new("peer@there", Config::default(), &[(2, "10.0.0.2")]);
    let mut me = Machine::new("me@here", Config::default(), &[(2, "10.0.0.1")]);
    me.pass(secs(10));
    // A node of this name is connected, but sends no heartbeats here.
    me.hear("10.9.9.9", ip("10.0.0.1"), &peer.next_heartbeat());
    me.node.report(at(me.now), &name("peer@there"), Report::Watched);
    let sent = me.pass(secs(120)).iter().filter(|packet| packet.to.ip() == ip("10.9.9.9")).count();
    assert!(sent <= 1, "{sent} heartbeats");
}

#[test]
fn a_seed_that_is_heard_again_gets_heartbeats_at_once() {
    let mut peer = Machine::new("peer@there", required(), &[(2, "10.0.0.2")]);
    let mut me = Machine::new("me@here", required(), &[(2, "10.0.0.1")]);
    let seed = SocketAddr::new(ip("10.0.0.2"), PORT);
    me.node.set_seeds(at(secs(0)), vec![vec![seed]]);
    let is_sent = |me: &mut Machine| me.pass(millis(1)).iter().any(|packet| packet.to == seed);
    loop {
        if is_sent(&mut me) {
            me.wire.errors.push(seed);
            if me.now > secs(120) {
                break;
            }
        }
    }
    peer.pass(me.now);
    let packet = peer.next_heartbeat();
    me.pass(peer.now - me.now);
    me.hear("10.0.0.2", ip("10.0.0.1"), &packet);
    me.node.report(at(me.now), &name("peer@there"), Report::Watched);
    let began = me.now;
    while !is_sent(&mut me) {}
    assert!(me.now - began < secs(1), "after {:?}", me.now - began);
}

#[test]
fn each_heartbeat_goes_to_256_seeds_within_two_seconds() {
    let mut me = Machine::new("me@here", Config::default(), &[(2, "10.0.0.1")]);
    me.node.set_seeds(at(secs(0)), (0..256).map(|n| vec![(address(n, 1), PORT).into()]).collect());
    let mut to_seeds = || me.pass(secs(1)).iter().filter(|packet| packet.by.is_none()).count();
    let seconds: Vec<_> = (0..20).map(|_| to_seeds()).collect();
    assert!(
        seconds[0] + seconds[1] >= 256 && seconds.iter().all(|sent| *sent <= 125 + 32),
        "{seconds:?}"
    );
}

/// A seed may be this host's public address.
#[test]
fn a_plain_heartbeat_that_nat_sends_back_is_ours_and_one_of_a_twin_is_not() {
    let seed = SocketAddr::new(ip("203.0.113.1"), PORT);
    let [ours, twins] = ["me@here", "twin@there"].map(|own| {
        let mut machine = Machine::new(own, Config::default(), &[(2, "10.0.0.1")]);
        machine.node.set_identity(at(secs(0)), Some(name("me@here")));
        machine.node.set_seeds(at(secs(0)), vec![vec![seed]]);
        let packet = machine.next_packet(|packet| packet.to == seed);
        (machine, packet)
    });
    let (mut me, packet) = ours;
    let mut hear = |packet| me.hear("203.0.113.1", ip("10.0.0.1"), packet);
    assert_eq!(hear(&packet), Some(Received::Own));
    assert_eq!(hear(&twins.1), Some(Received::Refused(Refusal::Twin)));
}
