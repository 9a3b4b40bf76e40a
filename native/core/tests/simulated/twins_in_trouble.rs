//! Twins on a network that delays or loses packets, and nodes that only look like twins.

use native_gossip_core::{Event, Refusal, Report};

use crate::simulation::{
    Cluster, GROUP, Plan,
    host::ETH0,
    machine::{Machine, at, name},
    millis, required, secs, settle,
    subnet::Subnet,
};

const OLD: usize = 0;

/// A settled cluster whose last `twins` nodes have the name of the first, and haven't started yet.
fn prepare(cluster: Cluster, twins: usize, seed: u64) -> Cluster {
    let mut cluster = settle(cluster, seed);
    let size = cluster.beams.len();
    (size - twins..size).for_each(|n| cluster.leave(n));
    cluster.pass(secs(130));
    (size - twins..size).for_each(|n| cluster.beams[n].name = cluster.beams[OLD].name.clone());
    cluster.forget();
    cluster
}

fn prepared(size: usize, twins: usize, seed: u64) -> Cluster {
    prepare(Cluster::new(size, &required(), seed), twins, seed)
}

/// In how many of these runs a twin was pushed out.
fn runs_with_a_push(runs: u64, run: impl Fn(u64) -> Cluster) -> usize {
    (0..runs).filter(|seed| run(*seed).pushed_out > 0).count()
}

/// Two developers in one office run the same project.
#[test]
fn names_of_the_loopback_have_no_twins() {
    let mut office = Subnet { tcp: |one, other| one == other, ..Subnet::new() };
    for host in [1, 2] {
        office.start(host, "a@127.0.0.1");
        office.start(host, "b@127.0.0.1");
        office.pass(secs(120));
    }
    let connected: Vec<_> = office.connected.iter().map(|(n, _)| *n).collect();
    assert_eq!(connected, [0, 1, 2, 3], "the nodes that have a connection");
    for member in &mut office.members {
        let mut events = member.machine.node.take_log();
        events.retain(|it| matches!(it, Event::NameShared(_) | Event::PacketsRefused { .. }));
        assert_eq!(events, []);
    }
}

#[test]
fn a_node_without_peers_reports_its_own_name_of_the_loopback_from_another_host() {
    let mut hosts = Subnet::new();
    hosts.start(1, "app@localhost");
    hosts.start(2, "app@localhost");
    hosts.pass(secs(10));
    for member in &mut hosts.members {
        let events = member.machine.node.take_log();
        let is_reported = |it| matches!(it, &Event::PacketsRefused { cause: Refusal::Twin, .. });
        assert!(events.iter().any(is_reported), "{events:?}");
    }
}

#[test]
fn a_peer_that_connects_ends_the_hold_even_if_it_was_not_heard_yet() {
    for connects_first in [true, false] {
        let mut older = Machine::new("older@there", required(), &[(2, "10.0.0.2")]);
        older.pass(secs(10));
        let heartbeat = older.next_heartbeat();
        let mut me = Machine::new("other@name", required(), &[(2, "10.0.0.1")]);
        me.now = older.now;
        me.node.set_identity(at(me.now), Some(name("me@here")));
        let connect =
            |me: &mut Machine| me.node.report(at(me.now), &name("quick@peer"), Report::Watched);

        if connects_first {
            connect(&mut me);
        }
        me.hear("10.0.0.2", GROUP, &heartbeat);
        if !connects_first {
            connect(&mut me);
        }
        // The older node has 500 ms to dial first, and the hold would last 750.
        me.pass(millis(500));
        assert_eq!(me.node.next_announcement(at(me.now)), Some(name("older@there")));
    }
}

/// Linux reports a new member to the switch from a timer, some jiffies after the join.
#[test]
fn the_newer_twin_stays_out_if_the_switch_learns_of_it_late() {
    let pushed = runs_with_a_push(20, |seed| {
        let mut cluster = prepared(5, 1, seed);
        cluster.hosts[4].interfaces[ETH0].gets_no_multicast = true;
        cluster.start(4, &required());
        cluster.pass(millis(10 + 20 * seed));
        cluster.hosts[4].interfaces[ETH0].gets_no_multicast = false;
        cluster.pass(secs(5));
        cluster
    });
    assert_eq!(pushed, 0, "of 20");
}

#[test]
fn the_newer_twin_stays_out_if_it_starts_on_a_lossy_network() {
    let pushed = runs_with_a_push(100, |seed| {
        let mut cluster = prepared(5, 1, seed);
        cluster.loss = 0.05;
        cluster.start(4, &required());
        cluster.pass(secs(5));
        cluster
    });
    assert_eq!(pushed, 0, "of 100");
}

#[test]
fn the_newer_twins_stay_out_if_thirty_nodes_are_replaced_at_once() {
    const SIZE: usize = 30;
    let mut cluster = Cluster::new(2 * SIZE, &required(), 1);
    (SIZE..2 * SIZE).for_each(|n| cluster.stop(n));
    cluster.pass(secs(60));
    for n in 0..SIZE {
        cluster.beams[SIZE + n].name = cluster.beams[n].name.clone();
        cluster.start(SIZE + n, &required());
        cluster.pass(millis(30));
    }
    cluster.pass(secs(5));
    assert_eq!(cluster.pushed_out, 0);
}

#[test]
fn one_peer_that_misses_the_older_twin_does_not_make_it_lose_the_others() {
    let pushed = runs_with_a_push(10, |seed| {
        let plans = [0, 0, 0, 0, 1].map(|n| Plan { lans: Vec::from_iter(0..=n), ..Plan::child() });
        let mut cluster = prepare(Cluster::on(plans.into(), &required(), seed), 1, seed);
        cluster.start(4, &required());
        cluster.pass(secs(10));
        // Now it only shares a network with the newer twin.
        cluster.hosts[3].interfaces[ETH0].lan = Some(1);
        cluster.connected.retain(|pair| ![(OLD, 3), (3, OLD)].contains(pair));
        cluster.report(OLD, 3, Report::TimedOut);
        cluster.report(3, OLD, Report::TimedOut);
        cluster.loss = 0.02;
        cluster.pass(secs(60));
        cluster
    });
    assert_eq!(pushed, 0, "of 10");
}

#[test]
fn a_node_that_only_hears_the_waiting_twin_counts_it_as_signed() {
    let mut old = Machine::new("app@there", required(), &[(2, "10.0.0.2")]);
    let mut new = Machine::new("new@there", required(), &[(2, "10.0.0.3")]);
    let mut me = Machine::new("me@here", required(), &[(2, "10.0.0.1")]);
    for machine in [&mut old, &mut new, &mut me] {
        machine.pass(secs(30));
    }
    new.node.set_identity(at(new.now), Some(name("app@there")));
    for step in 0..20_000 {
        for packet in old.pass(millis(1)) {
            new.hear("10.0.0.2", GROUP, &packet.bytes);
        }
        me.pass(millis(1));
        for packet in new.pass(millis(1)) {
            old.hear("10.0.0.3", GROUP, &packet.bytes);
            if step > 5000 {
                me.hear("10.0.0.3", GROUP, &packet.bytes);
            }
        }
    }
    assert!(new.node.is_waiting(at(new.now)));
    let readiness = me.node.readiness(at(me.now));
    assert_eq!((readiness.unsigned, readiness.signed), (0, vec![1]));
}

#[test]
fn a_twin_that_gets_its_name_late_stays_out_on_a_lossy_network() {
    let pushes = runs_with_a_push(100, |seed| {
        let mut cluster = prepared(5, 1, seed);
        let twin = cluster.beams[OLD].name.clone();
        cluster.start(4, &required());
        cluster.call(4, |node, now| node.set_identity(now, None));
        cluster.pass(secs(6));
        cluster.call(4, |node, now| node.set_identity(now, Some(twin)));
        cluster.loss = 0.05;
        cluster.pass(secs(5));
        cluster
    });
    assert_eq!(pushes, 0, "of 100");
}

#[test]
fn a_node_lets_an_older_one_dial_first_even_if_it_heard_that_before_it_had_a_name() {
    for was_heard in [false, true] {
        let mut old = Machine::new("old@10.0.0.1", required(), &[(2, "10.0.0.1")]);
        let mut new = Machine::new("new@10.0.0.2", required(), &[(2, "10.0.0.2")]);
        old.pass(secs(60));
        new.node.set_identity(at(secs(0)), None);
        new.pass(secs(60));
        if was_heard {
            let heartbeat = old.next_heartbeat();
            new.pass(old.now - new.now);
            new.hear("10.0.0.1", GROUP, &heartbeat);
        }
        new.node.set_identity(at(new.now), Some(name("new@10.0.0.2")));
        let first = new.next_heartbeat();
        old.pass(new.now.saturating_sub(old.now));
        old.hear("10.0.0.2", GROUP, &first);
        let answer = old.next_heartbeat();
        new.hear("10.0.0.1", GROUP, &answer);
        let began = new.now;
        while new.node.next_announcement(at(new.now)).is_none() {
            new.pass(millis(1));
        }
        let waited = new.now - began;
        assert!(waited >= millis(500), "heard before: {was_heard}, waited {waited:?}");
    }
}
