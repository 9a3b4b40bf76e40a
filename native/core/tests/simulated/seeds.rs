//! Clusters on a network without multicast.

use native_gossip_core::{Config, Refusal, status::PeerState};

use crate::simulation::{Cluster, millis, required, secs};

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
fn a_sender_that_is_not_connected_gets_no_heartbeats() {
    let mut cluster = without_multicast(2, &Config::default());
    cluster.no_tcp = true;
    cluster.set_seeds(1, &[0]);
    cluster.pass(secs(60));
    assert!(cluster.has_heard(0, 1) && !cluster.has_heard(1, 0));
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
