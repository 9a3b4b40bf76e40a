//! Heartbeats come quickly while a peer is missed or late.

use native_gossip_core::{Config, Report};

use crate::simulation::{Cluster, millis, required, secs, settle, settled};

fn sent_within(cluster: &mut Cluster, seconds: u64) -> u64 {
    let before = cluster.sent();
    cluster.pass(secs(seconds));
    cluster.sent() - before
}

#[test]
fn every_partition_in_a_row_heals_at_once() {
    for seed in 0..20 {
        let mut cluster = settle(Cluster::new(4, &required(), seed), seed);
        for _ in 0..6 {
            cluster.split(|host| host / 2);
            cluster.drop_connections();
            cluster.pass(secs(12));
            cluster.split(|_| 0);
            cluster.wait_for("it is whole", millis(260), Cluster::is_full_mesh);
            cluster.pass(secs(3));
            assert!(cluster.beams[0].node.status(cluster.moment(0)).census.problems.is_empty());
        }
    }
}

#[test]
fn a_search_slows_down_to_the_interval() {
    let mut cluster = settled(2, 1);
    cluster.stop(1);
    let sent = [25, 75, 400, 500].map(|seconds| sent_within(&mut cluster, seconds));
    // Twice the integral of 1 / gap.
    for (sent, expected) in sent.into_iter().zip([200, 277, 322, 200]) {
        assert!(sent.abs_diff(expected) < expected / 6, "{sent} instead of {expected}");
    }
}

#[test]
fn a_node_that_said_goodbye_is_not_searched_for() {
    let mut cluster = settled(2, 1);
    cluster.leave(1);
    assert!(sent_within(&mut cluster, 25) < 20);
}

/// The longest silence that a node sees in ten minutes, if it calls the roll as Elixir does.
fn longest_silence(cluster: &mut Cluster) -> std::time::Duration {
    let mut longest = secs(0);
    for n in (0..cluster.beams.len()).cycle().take(2400 * cluster.beams.len()) {
        cluster.call(n, |node, now| {
            longest = node.roll_call(now).iter().map(|(_, ago)| *ago).fold(longest, Ord::max);
        });
        cluster.pass(millis(250) / cluster.beams.len() as u32);
    }
    longest
}

#[test]
fn with_down_after_no_peer_is_late_in_a_healthy_cluster_which_sends_little_more() {
    let config = Config { down_after: Some(secs(4)), ..required() };
    let mut cluster = settle(Cluster::new(4, &config, 1), 1);
    let before = cluster.sent();
    assert!(longest_silence(&mut cluster) <= millis(2001));
    let usual = 4 * 240;
    assert!(cluster.sent() - before < usual * 5 / 3);
}

#[test]
fn with_down_after_heartbeats_alone_ride_out_the_loss_of_30_percent() {
    for down_after in [2, 4, 10].map(secs) {
        let config = Config { down_after: Some(down_after), ..required() };
        let mut cluster = settle(Cluster::new(2, &config, 1), 1);
        cluster.loss = 0.3;
        let longest = longest_silence(&mut cluster);
        assert!(longest <= down_after + millis(250), "{longest:?} of {down_after:?}");
    }
}

#[test]
fn cuts_after_down_after_are_outages_and_no_pattern() {
    let mut cluster = settle(Cluster::new(2, &required(), 1), 1);
    for _ in 0..5 {
        cluster.pass(secs(5));
        cluster.connected.clear();
        cluster.report(0, 1, Report::Unresponsive);
        cluster.report(1, 0, Report::Unresponsive);
        cluster.wait_for("they are connected", millis(20), Cluster::is_full_mesh);
    }
    assert_eq!(cluster.losses(0)[0], "down_after");
}

#[test]
fn with_down_after_a_node_that_cannot_be_asked_sends_six_heartbeats_in_that_time() {
    let config = Config { down_after: Some(secs(6)), ..Config::default() };
    let mut cluster = settle(Cluster::new(2, &config, 1), 1);
    assert!(longest_silence(&mut cluster) <= millis(1001));
}
