//! Which addresses a signed heartbeat lists, and where its receiver dials.

use std::net::SocketAddr;

use native_gossip_core::NetworkConfig;

use crate::simulation::{
    Cluster, GROUP, PORT, Plan,
    host::ETH0,
    machine::{Machine, at, ip},
    required, secs, settle,
};

#[test]
fn resolve_works_over_a_vpn_on_a_host_with_seven_docker_networks() {
    let bridges: Vec<_> = (17..24).map(|n| (n, format!("172.{n}.0.1"))).collect();
    let mut addresses = vec![(2, "192.168.1.2")];
    addresses.extend(bridges.iter().map(|(index, text)| (*index, text.as_str())));
    addresses.push((30, "100.64.0.2"));
    let mut peer = Machine::new("peer@docker", required(), &addresses);
    let mut me = Machine::new("me@here", required(), &[(2, "100.64.0.1")]);
    let seed = SocketAddr::new(ip("100.64.0.1"), PORT);
    peer.node.set_seeds(at(secs(0)), vec![vec![seed]]);
    me.hear("100.64.0.2", seed.ip(), &peer.next_packet(|packet| packet.to == seed));
    assert_eq!(me.dials("peer@docker"), Some(ip("100.64.0.2")));
}

#[test]
fn resolve_works_on_the_second_joined_interface_if_the_first_has_ipv6_privacy_addresses() {
    let temporary: Vec<_> = (1..8).map(|n| format!("2001:db8::{n}")).collect();
    let mut addresses = vec![(2, "192.168.1.2"), (3, "10.0.0.2")];
    addresses.extend(temporary.iter().map(|text| (2, text.as_str())));
    let mut peer = Machine::with("peer@two", required(), &addresses, &Plan::child().network);
    let mut me = Machine::new("me@here", required(), &[(2, "10.0.0.1")]);
    me.hear("10.0.0.2", GROUP, &peer.next_packet(|packet| packet.by == Some(3)));
    assert_eq!(me.dials("peer@two"), Some(ip("10.0.0.2")));
}

#[test]
fn a_fallback_lists_its_own_interface_although_the_routes_prefer_another() {
    let network = Plan::child().network;
    let addresses = [(2, "10.0.0.2"), (3, "10.0.0.200")];
    let mut peer = Machine::with("peer@two", required(), &addresses, &network);
    let mut me = Machine::with("me@here", required(), &[(2, "10.0.0.1")], &network);
    let packet = peer.next_packet(|packet| packet.by == Some(3) && packet.is_outside_group());
    me.pass(secs(1));
    me.hear("10.0.0.200", ip("10.0.0.255"), &packet);
    assert_eq!(me.dials("peer@two"), Some(ip("10.0.0.200")));
}

#[test]
fn resolve_takes_the_stand_in_from_the_interface_of_the_source() {
    // As getifaddrs lists them: IPv4 first. The source of a packet to ff05::/16 or to a seed isn't
    // link-local.
    let addresses =
        [(2, "10.0.0.2"), (3, "172.17.0.1"), (2, "fd77::2"), (2, "fe80::2"), (3, "fe80::3")];
    let network = NetworkConfig { multicast_addr: ip("ff05::4747"), ..Plan::default().network };
    let mut peer = Machine::with("peer@there", required(), &addresses, &network);
    let mut me = Machine::new("me@here", required(), &[(2, "10.0.0.1"), (3, "172.17.0.1")]);
    me.hear("fd77::2", ip("fd77::1"), &peer.next_heartbeat());
    assert_eq!(me.dials("peer@there"), Some(ip("10.0.0.2")));
}

#[test]
fn resolve_is_not_redirected_by_a_replay_from_another_address() {
    let mut peer = Machine::new("peer@there", required(), &[(2, "10.0.0.2"), (3, "172.17.0.1")]);
    let mut me = Machine::new("me@here", required(), &[(2, "10.0.0.1")]);
    // The copy comes first. The peer has never sent anything from docker0.
    let packet = peer.next_heartbeat();
    me.hear("172.17.0.1", GROUP, &packet);
    me.hear("10.0.0.2", GROUP, &packet);
    assert_eq!(me.dials("peer@there"), Some(ip("10.0.0.2")));
}

#[test]
fn resolve_forgets_an_address_that_the_peer_no_longer_lists() {
    let mut peer = Machine::new("peer@there", required(), &[(2, "10.0.0.2")]);
    let mut me = Machine::new("me@here", required(), &[(2, "10.0.0.1")]);
    me.hear("10.0.0.2", GROUP, &peer.next_heartbeat());
    // It moves behind NAT.
    peer.wire.addresses = vec![(2, ip("192.168.7.2"))];
    while me.now < secs(600) {
        let packet = peer.next_heartbeat();
        me.pass(peer.now - me.now);
        me.hear("10.0.0.254", ip("10.0.0.1"), &packet);
    }
    assert_eq!(me.dials("peer@there"), None);
}

/// `Epmd.heard/4` only waits for a heartbeat if the answer is nil.
#[test]
fn resolve_waits_for_the_heartbeat_of_a_peer_that_was_silent() {
    let mut cluster = settle(Cluster::new(2, &required(), 1), 1);
    cluster.split(|host| host);
    cluster.drop_connections();
    cluster.pass(secs(40));
    assert_eq!(cluster.dialable(0, 1), None);
}

#[test]
fn a_peer_on_two_shared_networks_has_an_address_on_each_until_it_gets_a_new_one() {
    let both = Plan { lans: vec![0, 1], ..Plan::child() };
    let mut cluster = settle(Cluster::on(vec![both; 2], &required(), 1), 1);
    assert_eq!(cluster.dialable(0, 1), Some(vec![ip("10.0.0.2"), ip("10.1.0.2")]));
    cluster.change(1, |host| host.renumber(ETH0));
    let moved = Some(vec![ip("10.0.128.2"), ip("10.1.0.2")]);
    cluster.wait_for("it has moved", secs(3), |cluster| cluster.dialable(0, 1) == moved);
}

#[test]
fn a_source_that_is_not_listed_only_counts_if_it_is_a_seed_and_then_comes_last() {
    let mut peer = Machine::new("peer@there", required(), &[(2, "10.0.0.2")]);
    let mut me = Machine::new("me@here", required(), &[(2, "10.0.0.1")]);
    me.node.set_seeds(at(secs(0)), vec![vec![(ip("10.7.0.1"), PORT).into()]]);
    let mut addresses_after = |source| {
        me.hear(source, ip("10.0.0.1"), &peer.next_heartbeat());
        me.node.place(at(me.now), "peer@there").expect("it is heard").addresses
    };
    assert!(addresses_after("10.7.0.2").is_empty());
    assert_eq!(addresses_after("10.7.0.1"), [ip("10.7.0.1")]);
    assert_eq!(addresses_after("10.0.0.2"), [ip("10.0.0.2")]);
    assert_eq!(addresses_after("10.7.0.1"), [ip("10.0.0.2"), ip("10.7.0.1")]);
}

#[test]
fn the_port_is_that_of_the_latest_heartbeat() {
    let mut peer = Machine::new("peer@there", required(), &[(2, "10.0.0.2")]);
    let mut me = Machine::new("me@here", required(), &[(2, "10.0.0.1")]);
    let heartbeats = [9100, 9200].map(|port| {
        peer.node.set_port(port);
        peer.next_heartbeat()
    });
    let ports = [0, 1, 0].map(|n| {
        me.hear("10.0.0.2", GROUP, &heartbeats[n]);
        me.node.place(at(me.now), "peer@there").expect("it is heard").port
    });
    assert_eq!(ports, [9100, 9200, 9200]);
}
