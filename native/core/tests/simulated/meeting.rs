//! Nodes that can hear each other soon do, and connect.

use std::time::Duration;

use native_gossip_core::{Config, Secret};

use crate::simulation::{
    Cluster, Plan,
    host::{Call, ETH0},
    millis, secs, settled,
};

fn with_secret(secret: &str) -> Config {
    Config { secrets: vec![Secret(secret.into())], ..Config::default() }
}

fn have_met(cluster: &Cluster) -> bool {
    cluster.is_full_mesh() && cluster.have_all_heard()
}

#[test]
fn nodes_on_one_host_or_many_are_a_full_mesh_within_a_second() {
    let crowd = Plan { nodes: 50, ..Plan::default() };
    for config in [Config::default(), with_secret("s")] {
        for plans in [vec![Plan::default(); 50], vec![crowd.clone()]] {
            let mut cluster = Cluster::on(plans, &config, 1);
            cluster.wait_for("all nodes have met", secs(1), have_met);
        }
    }
}

#[test]
fn loss_and_delay_put_a_full_mesh_off_by_less_than_a_minute() {
    for seed in 0..10 {
        let mut cluster = Cluster::new(30, &with_secret("s"), seed);
        (cluster.loss, cluster.latency) = (0.3, millis(300));
        cluster.wait_for("all nodes have met", secs(60), have_met);
    }
}

#[test]
fn nodes_that_start_one_after_the_other_have_heard_each_other_soon_after_the_last() {
    for (size, longest) in [(5, 50), (10, 60), (30, 150), (60, 300)] {
        for spread in [50, 300, 1000].map(millis) {
            let mut cluster = Cluster::new(size, &Config::default(), 1);
            cluster.restart_all(spread);
            cluster.wait_for("all nodes hear each other", millis(longest), Cluster::have_all_heard);
        }
    }
}

#[test]
fn a_node_that_restarts_hears_all_others_at_once() {
    for (size, longest) in [(5, 70), (100, 200)] {
        // Whether its last connections counted as stable or not.
        for uptime in [secs(5), secs(40)] {
            let mut cluster = Cluster::new(size, &Config::default(), 1);
            cluster.pass(uptime);
            cluster.stop(0);
            cluster.pass(secs(2));
            cluster.forget();
            cluster.start(0, &Config::default());
            cluster.wait_for("n0 hears all others", millis(longest), |cluster| {
                (1..size).all(|n| cluster.has_heard(0, n))
            });
        }
    }
}

#[test]
fn two_halves_of_a_split_network_meet_soon_after_it_is_healed() {
    let meet = |seed| {
        let mut cluster = settled(6, seed);
        cluster.split(|host| host / 3);
        cluster.drop_connections();
        cluster.pass(secs(30));
        cluster.forget();
        cluster.split(|_| 0);
        cluster.wait_for("all nodes have met", secs(5), have_met)
    };
    let mut times: Vec<Duration> = (0..200).map(meet).collect();
    times.sort();
    assert!(times[100] < millis(500), "the median of {times:?}");
}

#[test]
fn a_connected_peer_is_announced_again_only_if_the_list_of_nodes_may_forget_it() {
    for (refresh_interval, expected) in [(Some(secs(5)), 9 * 40..=9 * 120), (None, 0..=0)] {
        let config = Config { refresh_interval, ..Config::default() };
        let mut cluster = Cluster::new(10, &config, 3);
        cluster.pass(secs(60));
        let announced = |cluster: &Cluster| cluster.beams[0].node.counters().announced;
        let before = announced(&cluster);
        cluster.pass(secs(600));
        let again = announced(&cluster) - before;
        assert!(expected.contains(&again), "{again} times with {refresh_interval:?}");
    }
}

#[test]
fn nodes_with_different_secrets_do_not_meet() {
    let mut cluster = Cluster::new(6, &with_secret("ours"), 4);
    (0..3).for_each(|n| cluster.start(n, &with_secret("theirs")));
    cluster.forget();
    cluster.connected.clear();
    cluster.pass(secs(60));
    let is_of_one_cluster = |(a, b): &(usize, usize)| (*a < 3) == (*b < 3);
    assert!(cluster.connected.iter().chain(cluster.heard.iter()).all(is_of_one_cluster));
    assert_eq!(cluster.connected.len(), 2 * 3 * 2);
}

#[test]
fn a_seed_hears_what_the_group_does_not_bring() {
    let mut cluster = Cluster::new(2, &Config::default(), 1);
    cluster.change(1, |host| host.refuses = vec![Call::Join]);
    cluster.end_membership(1, ETH0);
    cluster.pass(secs(60));
    cluster.forget();
    cluster.pass(secs(60));
    assert!(!cluster.has_heard(1, 0));
    cluster.set_seeds(0, &[1]);
    cluster.wait_for("n1 hears n0", secs(1), |cluster| cluster.has_heard(1, 0));
}

#[test]
fn nodes_that_broadcast_meet_without_a_group() {
    let mut plan = Plan::default();
    plan.network.broadcast_only = true;
    plan.network.multicast_addr = [255, 255, 255, 255].into();
    let mut cluster = Cluster::on(vec![plan; 3], &Config::default(), 1);
    cluster.wait_for("all nodes have met", secs(1), have_met);
    assert!(!cluster.is_member(0, ETH0));
}
