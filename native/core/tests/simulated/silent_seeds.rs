//! Seeds from which no packet comes back.

use std::net::SocketAddr;

use native_gossip_core::{Config, Event, Fault, Report, Secret};

use crate::simulation::{
    Cluster, PORT, address,
    host::ETH0,
    machine::{Machine, at, ip, name},
    millis, required, secs,
};

const RAISED: (&str, bool) = ("seeds_silent", true);
const CLEARED: (&str, bool) = ("seeds_silent", false);

fn cloud(size: usize) -> Cluster {
    let mut cluster = Cluster::new(size, &required(), 1);
    cluster.no_multicast = true;
    cluster
}

fn seed(host: usize) -> SocketAddr {
    (address(host, 0), PORT).into()
}

/// Lets a minute pass on a machine at 10.0.0.1, and returns the seeds that it reports as silent.
fn silent_after_a_minute(
    me: &mut Machine,
    mut each_second: impl FnMut(&mut Machine),
) -> Vec<SocketAddr> {
    (0..60).for_each(|_| each_second(me));
    let some = |event| match event {
        Event::FaultRaised(Fault::SeedsSilent { some }) => some,
        _ => Vec::new(),
    };
    me.node.take_log().into_iter().flat_map(some).collect()
}

fn machine(seeds: &[&str]) -> Machine {
    let mut me = Machine::new("me@here", required(), &[(2, "10.0.0.1")]);
    me.node.set_seeds(at(secs(0)), seeds.iter().map(|seed| vec![port_of(seed)]).collect());
    me
}

fn port_of(host: &str) -> SocketAddr {
    (ip(host), PORT).into()
}

fn wait(me: &mut Machine) {
    me.pass(secs(1));
}

fn refuse_at_second_host(me: &mut Machine) {
    let targets = me.pass(secs(1)).into_iter().map(|it| it.to);
    me.wire.errors.extend(targets.filter(|to| *to == port_of("10.0.0.2")));
}

#[test]
fn a_node_that_hears_no_peer_reports_its_seeds_after_15_seconds_until_its_first_peer() {
    let mut cluster = cloud(3);
    (0..3).for_each(|host| cluster.hosts[host].interfaces[ETH0].is_deaf = true);
    cluster.set_seeds(0, &[0, 1, 2]);
    let waited = cluster.wait_for("it is reported", secs(21), |c| c.faults(0) == [RAISED]);
    assert!(waited >= secs(15));
    let fault = Fault::SeedsSilent { some: vec![seed(1), seed(2)] };
    assert!(cluster.events.contains(&(0, Event::FaultRaised(fault))));

    (0..2).for_each(|host| cluster.hosts[host].interfaces[ETH0].is_deaf = false);
    cluster.wait_for("it has a peer", secs(6), |c| c.has_heard(0, 1));
    cluster.pass(secs(2));
    let status = cluster.beams[0].node.status(cluster.moment(0));
    assert!(status.faults.is_empty());
    assert_eq!(status.heard_seeds, [seed(1).ip()]);

    // The other seed is a spare one now.
    cluster.pass(secs(600));
    assert_eq!(cluster.faults(0), [RAISED, CLEARED]);
    cluster.stop(1);
    cluster.wait_for("it is reported again", secs(35), |c| c.faults(0).len() == 3);
}

#[test]
fn a_seed_is_not_heard_from_its_goodbye_until_a_node_is_back_there() {
    let mut cluster = cloud(2);
    cluster.set_seeds(0, &[1]);
    let heard = |c: &Cluster| c.beams[0].node.status(c.moment(0)).heard_seeds;
    cluster.wait_for("it is heard", secs(6), |c| heard(c) == [seed(1).ip()]);
    cluster.leave(1);
    cluster.wait_for("it has left", secs(1), |c| heard(c).is_empty());
    cluster.start(1, &required());
    cluster.wait_for("it is back", secs(6), |c| heard(c) == [seed(1).ip()]);
}

#[test]
fn a_seed_with_another_secret_is_silent_unless_its_own_packets_arrive() {
    for (their_seeds, faults) in [(&[][..], &[RAISED][..]), (&[0], &[])] {
        let mut cluster = cloud(2);
        cluster.start(1, &Config { secrets: vec![Secret("another".into())], ..required() });
        cluster.set_seeds(0, &[1]);
        cluster.set_seeds(1, their_seeds);
        cluster.pass(secs(60));
        assert_eq!(cluster.faults(0), faults);
    }
}

#[test]
fn seeds_that_only_lead_to_this_host_or_its_subnet_are_no_fault() {
    let mut me = machine(&["10.0.0.1", "127.0.1.1", "10.0.0.255", "255.255.255.255"]);
    assert_eq!(silent_after_a_minute(&mut me, wait), []);
}

#[test]
fn a_seed_that_nat_leads_back_to_this_node_is_no_fault() {
    for source in ["203.0.113.1", "10.0.0.254"] {
        for (seeds, is_fault) in
            [(&["203.0.113.1"][..], false), (&["203.0.113.1", "203.0.113.2"], true)]
        {
            let hairpin = |me: &mut Machine| {
                for packet in me.pass(secs(1)).iter().filter(|it| it.to.ip() == ip("203.0.113.1")) {
                    me.hear(source, ip("10.0.0.1"), &packet.bytes);
                }
            };
            let silent = silent_after_a_minute(&mut machine(seeds), hairpin);
            assert_eq!(!silent.is_empty(), is_fault, "{seeds:?} from {source}");
        }
    }
}

#[test]
fn a_seed_whose_errors_are_reported_is_not_silent() {
    let mut me = machine(&["10.0.0.2", "10.0.0.3"]);
    assert_eq!(silent_after_a_minute(&mut me, refuse_at_second_host), [port_of("10.0.0.3")]);
}

#[test]
fn a_seed_that_causes_errors_does_not_fall_silent_between_rare_heartbeats() {
    let config = Config { heartbeat_interval: secs(30), ..required() };
    let mut me = Machine::new("me@here", config, &[(2, "10.0.0.1")]);
    me.node.set_seeds(at(secs(0)), vec![vec![port_of("10.0.0.2")]]);

    // The first error is only read with the next heartbeat.
    silent_after_a_minute(&mut me, refuse_at_second_host);
    assert_eq!(silent_after_a_minute(&mut me, refuse_at_second_host), []);
}

#[test]
fn a_name_is_silent_if_all_its_hosts_but_this_one_cause_errors() {
    let mut me = machine(&[]);
    me.node.set_seeds(at(secs(0)), vec![vec![port_of("10.0.0.1"), port_of("10.0.0.2")]]);
    assert_eq!(silent_after_a_minute(&mut me, refuse_at_second_host), [port_of("10.0.0.2")]);
}

#[test]
fn a_doctor_at_a_seed_does_not_count_as_its_answer() {
    let question = b"heartbeat::\x83t\0\0\0\x01m\0\0\0\x14native_gossip_doctor";
    let ask = |me: &mut Machine| {
        me.hear("10.0.0.2", ip("10.0.0.1"), question);
        wait(me);
    };
    assert_eq!(silent_after_a_minute(&mut machine(&["10.0.0.2"]), ask).len(), 1);
}

#[test]
fn the_last_pod_of_a_service_does_not_report_one_that_has_left() {
    for says_goodbye in [true, false] {
        let mut cluster = cloud(2);
        for n in 0..2 {
            cluster.call(n, |node, now| node.set_seeds(now, vec![vec![seed(0), seed(1)]]));
        }
        cluster.pass(secs(30));
        if says_goodbye {
            cluster.leave(1)
        } else {
            cluster.stop(1)
        }
        cluster.pass(secs(90));
        assert_eq!(cluster.faults(0).is_empty(), says_goodbye);
    }
}

#[test]
fn a_node_that_does_not_look_for_peers_or_has_one_reports_nothing() {
    let mut unnamed = machine(&["10.0.0.2"]);
    unnamed.pass(millis(10));
    unnamed.node.set_identity(at(unnamed.now), None);

    let mut draining = machine(&["10.0.0.2"]);
    draining.pass(millis(10));
    draining.node.drain(at(draining.now));

    let mut connected = machine(&["10.0.0.2"]);
    let heartbeat = Machine::new("peer@there", required(), &[(2, "10.0.0.3")]).next_heartbeat();
    connected.hear("10.0.0.3", ip("10.0.0.1"), &heartbeat);
    connected.node.report(at(secs(0)), &name("peer@there"), Report::Watched);

    for mut me in [unnamed, draining, connected] {
        assert_eq!(silent_after_a_minute(&mut me, wait), []);
    }
}

fn early_faults(me: &Machine) -> Vec<Fault> {
    me.node.status(at(me.now)).early_faults
}

#[test]
fn the_status_has_the_faults_of_seeds_before_they_are_raised() {
    let mut me = machine(&["10.0.0.1", "10.0.0.2", "10.0.0.3"]);
    (0..7).for_each(|_| refuse_at_second_host(&mut me));

    for _second in 0..5 {
        let faults = early_faults(&me);
        let [Fault::Seeds { some: failing, .. }, Fault::SeedsSilent { some: silent }] = &faults[..]
        else {
            panic!("{faults:?}")
        };
        assert_eq!(failing, &[port_of("10.0.0.2")]);
        assert_eq!(silent, &[port_of("10.0.0.3")]);
        assert!(me.node.status(at(me.now)).faults.is_empty());
        refuse_at_second_host(&mut me);
    }
}

#[test]
fn a_seed_whose_packets_were_refused_is_not_silent_early() {
    let mut me = machine(&["10.0.0.2"]);
    wait(&mut me);
    assert_eq!(early_faults(&me).len(), 1);

    me.hear("10.0.0.2", ip("10.0.0.1"), b"no heartbeat");
    me.pass(secs(10));
    assert_eq!(early_faults(&me), []);
}
