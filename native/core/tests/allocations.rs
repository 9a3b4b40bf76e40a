//! Judging a packet allocates nothing once its name is known, whatever it turns out to be.

use std::time::Duration;

use native_gossip_core::{
    Authentication, Config, Engine, Glob, NodeName, Now, Received, Refusal, Report, Secret, Time,
    WallTime,
    budget::MAX_DATAGRAM,
    packet::{self, Form, Keyring, Label, Signed, Trailer},
};
use rand::{SeedableRng, rngs::StdRng};

const PEERS: u32 = 20;

/// Heartbeats of each peer before allocations are counted, and while they are.
const ROUNDS: (u32, u32) = (3, 10);

fn config(secrets: &[&str]) -> Config {
    let secrets = secrets.iter().map(|secret| Secret((*secret).into())).collect();
    Config { secrets, ..Config::default() }
}

fn now(millis: u64) -> Now {
    let wall = WallTime::from_millis(1_790_000_000_000 + millis);
    Now { time: Time::after(Duration::from_millis(millis)), wall }
}

fn name(peer: u32) -> NodeName {
    NodeName::parse(&format!("app{peer}@10.0.0.1")).expect("a node name")
}

fn iv(peer: u32, seq: u32) -> [u8; 16] {
    (u128::from(peer) << 32 | u128::from(seq)).to_be_bytes()
}

fn trailer(peer: u32, seq: u32) -> Trailer {
    let signed = Signed { incarnation: peer.into(), seq, mentions: (1000..1008).collect() };
    let (stamp, label) = (now(0).wall, Label::default());
    Trailer { is_leaving: false, stamp, label, signed: Some(signed) }
}

fn sealed(secret: &str, peer: u32, trailer: &Trailer) -> Vec<u8> {
    let ring = Keyring::new(&config(&[secret]).secrets, None);
    let seq = trailer.signed.as_ref().map_or(0, |signed| signed.seq);
    packet::encode_with_trailer(
        &name(peer),
        [10, 0, 0, 1].into(),
        trailer,
        &ring,
        Form::Sealed(iv(peer, seq)),
    )
}

fn signed(peer: u32, seq: u32) -> Vec<u8> {
    sealed("s", peer, &trailer(peer, seq))
}

/// Makes a heartbeat of a peer.
type Make<'a> = &'a dyn Fn(u32, u32) -> Vec<u8>;

/// Asserts that an engine makes this of all packets, and allocates nothing for them.
fn assert_no_allocation(what: &str, config: Config, make: Make<'_>, is_it: fn(&Received) -> bool) {
    let mut engine = Engine::new(config, StdRng::seed_from_u64(1));
    engine.set_identity(Time::ZERO, Some(name(PEERS)));
    let packets = |from, rounds| {
        let round = move |seq| (0..PEERS).map(move |peer| make(peer, seq));
        (from..from + rounds).flat_map(round).collect::<Vec<_>>()
    };
    let (before, counted) = ROUNDS;
    let source = [10, 0, 0, 1].into();
    for packet in packets(1, before) {
        engine.receive(now(1), source, &packet);
    }
    while let Some(node) = engine.next_announcement(now(2000).time) {
        engine.report(now(2000).time, &node, Report::Connected);
    }
    let packets = packets(1 + before, counted);
    let mut received = Vec::with_capacity(packets.len());
    let count = allocation_counter::measure(|| {
        received.extend(packets.iter().map(|packet| engine.receive(now(2000), source, packet)));
    });
    let other = received.iter().find(|received| !is_it(received));
    assert_eq!((other, count.count_total), (None, 0), "{what}");
}

#[test]
fn a_heartbeat_of_a_known_peer_is_accepted_without_an_allocation() {
    let is_peer = |received: &Received| matches!(received, Received::Peer(_));
    let plain = |peer, _| packet::encode(&name(peer), &Keyring::default(), [0; 16]);
    assert_no_allocation("plain", config(&[]), &plain, is_peer);
    assert_no_allocation("signed", config(&["s"]), &signed, is_peer);
    assert_no_allocation("by the second secret", config(&["t", "s"]), &signed, is_peer);
    let is_copy = |received: &Received| matches!(received, Received::Copy(_));
    assert_no_allocation("a copy", config(&["s"]), &|peer, _| signed(peer, 1), is_copy);
}

#[test]
fn a_packet_is_refused_without_an_allocation() {
    let required = || Config { authentication: Authentication::Required, ..config(&["s"]) };
    let filtered = Config { allow: vec![Glob::new("web*")], ..config(&["s"]) };
    let ring = Keyring::new(&config(&["s"]).secrets, None);
    let unsigned = |peer, seq| packet::encode(&name(peer), &ring, iv(peer, seq));
    let plain = |peer, _| packet::encode(&name(peer), &Keyring::default(), [0; 16]);
    let labelled = |peer, seq| {
        let label = Label::of(Some("another"));
        sealed("s", peer, &Trailer { label, ..trailer(peer, seq) })
    };
    let stale = |peer, seq| {
        let stamp = WallTime::default();
        sealed("s", peer, &Trailer { stamp, ..trailer(1000 + peer, seq) })
    };
    macro_rules! refused {
        ($cause:ident, $config:expr, $make:expr) => {
            let is_it = |received: &Received| *received == Received::Refused(Refusal::$cause);
            assert_no_allocation(stringify!($cause), $config, $make, is_it);
        };
    }
    refused!(OverLimit, config(&["s"]), &|_, _| vec![7; MAX_DATAGRAM + 1]);
    refused!(Malformed, config(&[]), &|peer, seq| iv(peer, seq).to_vec());
    refused!(Undecryptable, config(&["s"]), &|peer, seq| sealed("t", peer, &trailer(peer, seq)));
    refused!(Unsealed, config(&["s"]), &plain);
    refused!(Unsigned, required(), &unsigned);
    refused!(Stale, required(), &stale);
    refused!(Cluster, config(&["s"]), &labelled);
    refused!(Filtered, filtered, &signed);
}
