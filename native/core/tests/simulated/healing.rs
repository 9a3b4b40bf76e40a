//! Nodes hear the group again, whatever happened to their host or their switch.

use std::{ops::Range, time::Duration};

use native_gossip_core::{Config, InterfaceSelection, Secret};

use crate::simulation::{
    Cluster, Plan,
    host::{Call, ETH0, ETH1, Host, LO},
    millis, secs, settle, settled,
};

/// Each rule holds however the heartbeats fall.
const SEEDS: Range<u64> = 0..20;

/// Time until a change of the interfaces is noticed.
const SCAN: Duration = secs(2);

/// The longest gap between two heartbeats.
const GAP: Duration = secs(5);

/// Time until a node misses its own heartbeats: after a gap, two more and a burst.
const ECHOES: Duration = secs(12);

/// Time until a node whose peers are silent joins the group again: two and a half of the longest
/// gaps, and one until the next heartbeat.
const SILENCE: Duration = millis(17_500);

/// Waits until a node is a member of the group and has heard another one since.
#[track_caller]
fn hears_within(cluster: &mut Cluster, time: Duration) {
    cluster.wait_for("n0 is a member of the group", time, |cluster| cluster.is_member(0, ETH0));
    cluster.heard.clear();
    cluster.wait_for("n0 hears n1", GAP, |cluster| cluster.has_heard(0, 1));
}

fn left(cluster: &Cluster, n: usize) -> usize {
    cluster.beams[n].socket.left.len()
}

#[test]
fn a_healthy_cluster_keeps_its_memberships_and_logs_nothing() {
    for size in [1, 3] {
        for seed in SEEDS {
            let mut cluster = settled(size, seed);
            cluster.pass(secs(1000));
            assert_eq!(left(&cluster, 0), 0, "seed {seed}");
            assert_eq!(cluster.events, [], "seed {seed}");
        }
    }
}

#[test]
fn a_lost_membership_is_restored_and_logged_once() {
    let restore: fn(&mut Cluster) = |cluster| {
        cluster.change(0, |host| {
            host.remove(ETH0);
            host.restore(ETH0, true);
        });
    };
    for lose in [|cluster: &mut Cluster| cluster.end_membership(0, ETH0), restore] {
        for seed in SEEDS {
            let mut cluster = settled(3, seed);
            lose(&mut cluster);
            assert!(!cluster.is_member(0, ETH0));
            hears_within(&mut cluster, ECHOES);
            cluster.pass(secs(60));
            let faults = cluster.faults(0);
            // A system that reports changes makes a fault of none.
            let is_logged_once = faults == [("no_echo", true), ("no_echo", false)]
                || faults.is_empty() && cluster.hosts[0].reports_changes;
            assert!(is_logged_once && left(&cluster, 0) == 1, "seed {seed}: {faults:?}");
        }
    }
}

#[test]
fn a_membership_that_is_lost_again_and_again_is_restored_within_fifteen_seconds() {
    for seed in SEEDS {
        let mut cluster = settled(3, seed);
        for pause in (0..20).map(|n| millis(n * 731)) {
            cluster.end_membership(0, ETH0);
            cluster.wait_for("n0 is a member", secs(15), |cluster| cluster.is_member(0, ETH0));
            cluster.pass(pause);
        }
    }
}

#[test]
fn an_interface_that_is_usable_again_is_joined_at_the_next_scan() {
    let breaks: [fn(&mut Host); 3] =
        [|host| host.remove(ETH0), |host| host.set_up(ETH0, false), |host| host.renumber(ETH0)];
    for (n, change) in breaks.into_iter().enumerate() {
        for seed in SEEDS {
            let mut cluster = settled(2, seed);
            cluster.change(0, change);
            cluster.pass(secs(10));
            cluster.change(0, |host| match n {
                0 => host.restore(ETH0, false),
                1 => host.set_up(ETH0, true),
                _ => {}
            });
            let scan = if cluster.hosts[0].reports_changes { millis(250) } else { SCAN };
            hears_within(&mut cluster, scan);
            cluster.wait_for("n1 hears n0", GAP, |cluster| cluster.has_heard(1, 0));
        }
    }
}

#[test]
fn a_refused_call_is_one_fault_and_tried_until_it_works() {
    for (call, name) in [(Call::Join, "join"), (Call::Send, "send_by"), (Call::Scan, "scan")] {
        for seed in SEEDS {
            let mut cluster = settled(2, seed);
            cluster.hosts[0].refuses = vec![call];
            cluster.end_membership(0, ETH0);
            cluster.pass(secs(300));
            let raised = cluster.faults(0).into_iter().filter(|(of, _)| *of == name);
            assert_eq!(raised.collect::<Vec<_>>(), [(name, true)], "seed {seed}");
            cluster.hosts[0].refuses.clear();
            cluster.heard.clear();
            cluster.wait_for(
                "both hear each other and the fault is over",
                ECHOES + GAP,
                |cluster| cluster.have_all_heard() && cluster.faults(0).contains(&(name, false)),
            );
        }
    }
}

#[test]
fn a_socket_that_fails_is_replaced_and_hears() {
    for seed in SEEDS {
        let mut cluster = settled(2, seed);
        cluster.hosts[0].refuses = vec![Call::Open];
        cluster.break_socket(0);
        cluster.pass(secs(100));
        assert!(!cluster.is_member(0, ETH0));
        cluster.hosts[0].refuses.clear();
        hears_within(&mut cluster, secs(4));
    }
}

#[test]
fn only_the_interface_that_is_deaf_is_joined_again() {
    let both = Plan { lans: vec![0, 1], ..Plan::default() };
    let network = native_gossip_core::NetworkConfig {
        multicast_if: InterfaceSelection::All,
        ..both.network.clone()
    };
    let plans = vec![Plan { network, ..both.clone() }, both];
    for seed in SEEDS {
        let mut cluster = settle(Cluster::on(plans.clone(), &Config::default(), seed), seed);
        cluster.end_membership(0, ETH1);
        cluster.pass(secs(60));
        assert!(cluster.is_member(0, ETH1), "seed {seed}");
        let left: Vec<_> = cluster.beams[0].socket.left.iter().map(|(_, name)| name).collect();
        assert_eq!(left, ["eth1"], "seed {seed}");
    }
}

#[test]
fn nodes_of_one_host_hear_each_other_without_a_network() {
    let host = Plan { nodes: 3, ..Plan::default() };
    let mut cluster = settle(Cluster::on(vec![host], &Config::default(), 0), 0);
    cluster.change(0, |host| host.remove(ETH0));
    cluster.wait_for("n0 joins on the loopback", SCAN, |cluster| cluster.is_member(0, LO));
    cluster.heard.clear();
    cluster.wait_for("all hear each other", SCAN + GAP, Cluster::have_all_heard);
}

#[test]
fn all_nodes_of_a_host_hear_again_when_their_interface_was_replaced() {
    for seed in SEEDS {
        let plans = vec![Plan { nodes: 3, ..Plan::default() }, Plan::default()];
        let mut cluster = settle(Cluster::on(plans, &Config::default(), seed), seed);
        cluster.change(0, |host| {
            host.remove(ETH0);
            host.restore(ETH0, true);
        });
        // The first node to leave what it had lost ends the new membership of another one.
        let are_members = |cluster: &Cluster| (0..3).all(|n| cluster.is_member(n, ETH0));
        cluster.wait_for("all nodes are members", secs(60), are_members);
    }
}

#[test]
fn a_switch_that_forgot_a_host_forwards_the_group_again() {
    let host = Plan { nodes: 1, ..Plan::default() };
    for seed in SEEDS {
        let mut cluster =
            settle(Cluster::on(vec![host.clone(); 3], &Config::default(), seed), seed);
        // Heartbeats that are sent to the host itself say nothing about the group.
        cluster.set_seeds(1, &[0]);
        // Without a querier, a switch forgets a host 260 s after its last report. Others restart
        // more often.
        for pause in [[260; 10], [30; 10]].as_flattened() {
            cluster.pass(secs(*pause));
            cluster.hosts[0].interfaces[ETH0].is_known_to_switch = false;
            cluster.wait_for("the switch knows n0", SILENCE, |cluster| {
                cluster.hosts[0].interfaces[ETH0].is_known_to_switch
            });
        }
        assert!(cluster.events.len() <= 12, "seed {seed}: {} lines", cluster.events.len());
    }
}

#[test]
fn nodes_of_the_same_host_do_not_hide_that_the_network_is_silent() {
    let plans = vec![Plan { nodes: 2, ..Plan::default() }, Plan::default()];
    for seed in SEEDS {
        let mut cluster = settle(Cluster::on(plans.clone(), &Config::default(), seed), seed);
        cluster.hosts[0].interfaces[ETH0].is_deaf = true;
        cluster.wait_for("n0 joins again", SILENCE, |cluster| left(cluster, 0) > 0);
    }
}

#[test]
fn a_peer_that_said_that_it_leaves_is_not_missed() {
    let config = Config { secrets: vec![Secret(b"secret".to_vec())], ..Config::default() };
    for seed in SEEDS {
        let mut cluster = settle(Cluster::new(2, &config, seed), seed);
        cluster.call(1, |node, now| node.drain(now));
        cluster.pass(secs(600));
        assert_eq!((left(&cluster, 0), cluster.faults(0)), (0, vec![]), "seed {seed}");
    }
}

#[test]
fn what_cannot_be_healed_is_tried_ever_more_rarely_and_logged_rarely() {
    for is_firewalled in [true, false] {
        for seed in SEEDS {
            let mut cluster = settled(2, seed);
            let interface = &mut cluster.hosts[0].interfaces[ETH0];
            (interface.is_firewalled, interface.is_deaf) = (is_firewalled, !is_firewalled);
            cluster.pass(secs(3600));
            let (left, lines) = (left(&cluster, 0), cluster.events.len());
            assert!((25..=40).contains(&left) && lines <= 10, "seed {seed}: {left} times, {lines}");
            cluster.hosts[0].repair();
            hears_within(&mut cluster, Duration::ZERO);
        }
    }
}

/// A cluster in which each host's firewall has admitted only the other hosts for a minute.
fn without_own_heartbeats(size: usize, seed: u64) -> Cluster {
    let mut cluster = settled(size, seed);
    cluster.hosts.iter_mut().for_each(|host| host.interfaces[ETH0].drops_own = true);
    cluster.pass(secs(60));
    cluster
}

#[test]
fn a_node_that_hears_peers_but_not_itself_rejoins_ever_more_rarely() {
    for seed in SEEDS {
        let mut cluster = without_own_heartbeats(3, seed);
        cluster.pass(secs(540));
        let rejoins = left(&cluster, 0);
        assert!(rejoins <= 9, "seed {seed}: {rejoins} rejoins in ten minutes");
        assert_eq!(cluster.faults(0), [("no_echo", true)], "seed {seed}");

        cluster.hosts[0].interfaces[ETH0].drops_own = false;
        cluster.wait_for("the fault is over", GAP, |cluster| {
            cluster.faults(0).contains(&("no_echo", false))
        });
    }
}

#[test]
fn nodes_that_hear_peers_but_not_themselves_hardly_send_more_heartbeats() {
    let mut cluster = without_own_heartbeats(100, 1);
    let before = cluster.sent();
    cluster.pass(secs(60));
    // A healthy cluster of this size sends 40.
    let per_second = (cluster.sent() - before) / 60;
    assert!(per_second <= 60, "{per_second} heartbeats a second");
}

#[test]
fn a_socket_that_gets_nothing_from_its_groups_misses_nothing() {
    let deaf = Plan { hears_groups: false, ..Plan::default() };
    let mut cluster = Cluster::on(vec![deaf, Plan::default()], &Config::default(), 0);
    cluster.hosts[0].interfaces[ETH0].is_firewalled = true;
    cluster.pass(secs(300));
    assert_eq!((left(&cluster, 0), cluster.faults(0)), (0, vec![]));
    assert!(cluster.has_heard(1, 0));
}
