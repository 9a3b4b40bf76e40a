//! Packets and what a node makes of them.
//!
//! `vectors/packets.json` has single packets. `vectors/signed.json` and
//! `vectors/signed_elixir.json` have scenarios of signed ones, which independent implementations
//! made.

#![allow(clippy::indexing_slicing)]

use std::time::Duration;

use native_gossip_core::{
    Authentication, Config, Engine, Glob, NodeName, Now, Received, Refusal, Secret, Time, WallTime,
    packet::{self, Form, Keyring, Label, Signed, Trailer},
};
use rand::{SeedableRng, rngs::StdRng};
use serde::Deserialize;

/// What the clock shows when a test begins.
const START: u64 = 1_790_000_000_000;

#[derive(Deserialize)]
struct Vector {
    case: String,
    secret: Option<String>,
    packet: String,
    node: Option<String>,
    reject: Option<String>,
}

#[derive(Deserialize)]
struct Scenario {
    scenario: String,
    secrets: Vec<String>,
    cluster: Option<String>,
    authentication: String,
    seal: bool,
    #[serde(default)]
    allow: Vec<String>,
    steps: Vec<Step>,
}

#[derive(Deserialize)]
struct Step {
    at: u64,
    packet: String,
    expect: String,
}

fn bytes(hex: &str) -> Vec<u8> {
    let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).expect("hex digits");
    (0..hex.len()).step_by(2).map(byte).collect()
}

fn secrets<'a>(secrets: impl IntoIterator<Item = &'a String>) -> Vec<Secret> {
    secrets.into_iter().map(|secret| Secret(secret.as_bytes().to_vec())).collect()
}

/// An engine without a name: it judges packets only.
fn engine(config: Config) -> Engine<StdRng> {
    Engine::new(config, StdRng::seed_from_u64(1))
}

fn receive(engine: &mut Engine<StdRng>, at: u64, packet: &[u8]) -> Received {
    let time = Time::after(Duration::from_millis(at.saturating_sub(START)));
    let now = Now { time, wall: WallTime::from_millis(at) };
    engine.receive(now, [10, 0, 0, 1].into(), packet)
}

/// A verdict as the vectors have it.
fn shown(received: &Received) -> String {
    match received {
        Received::Peer(heartbeat) => format!("node {}", heartbeat.node),
        Received::Copy(heartbeat) => format!("copy {}", heartbeat.node),
        Received::StockCopy => "stock copy".into(),
        Received::Refused(cause) => format!("reject {}", cause.name()),
        Received::Own => "echo".into(),
    }
}

#[test]
fn each_packet_gets_its_verdict_and_is_refused_if_it_is_cut() {
    let vectors: Vec<Vector> =
        serde_json::from_str(include_str!("vectors/packets.json")).expect("a list of vectors");
    assert!(vectors.len() > 40, "packets.json has only {} packets", vectors.len());
    for vector in vectors {
        let config = Config { secrets: secrets(&vector.secret), ..Config::default() };
        let verdict = |packet: &[u8]| shown(&receive(&mut engine(config.clone()), START, packet));
        let packet = bytes(&vector.packet);
        let expected = match (&vector.node, &vector.reject) {
            (Some(node), _) => format!("node {node}"),
            (None, cause) => format!("reject {}", cause.as_deref().unwrap_or_default()),
        };
        assert_eq!(verdict(&packet), expected, "{}", vector.case);
        for len in 0..packet.len() {
            let verdict = verdict(&packet[..len]);
            assert!(verdict.starts_with("reject"), "{}, {len} bytes: {verdict}", vector.case);
        }
    }
}

#[test]
fn each_step_of_a_scenario_gets_its_verdict() {
    let read = |text| serde_json::from_str::<Vec<Scenario>>(text).expect("a list of scenarios");
    let scenarios = read(include_str!("vectors/signed.json"));
    let of_elixir = read(include_str!("vectors/signed_elixir.json"));
    assert!(scenarios.len() > 25 && of_elixir.len() > 15, "scenarios are missing");
    let mut wrong = Vec::new();
    for scenario in scenarios.into_iter().chain(of_elixir) {
        let mut engine = engine(Config {
            secrets: secrets(&scenario.secrets),
            cluster: scenario.cluster.clone(),
            authentication: match scenario.authentication.as_str() {
                "required" => Authentication::Required,
                _ => Authentication::Compatible,
            },
            seal: scenario.seal,
            allow: scenario.allow.iter().map(|glob| Glob::new(glob)).collect(),
            ..Config::default()
        });
        let first = scenario.steps[0].at;
        for (number, Step { at, packet, expect }) in scenario.steps.iter().enumerate() {
            let time = Time::after(Duration::from_millis(at - first));
            let now = Now { time, wall: WallTime::from_millis(*at) };
            let received = shown(&engine.receive(now, [10, 0, 0, 1].into(), &bytes(packet)));
            if received != *expect && !(expect == "reject" && received.starts_with("reject")) {
                let name = &scenario.scenario;
                wrong.push(format!("{name}, step {number}: {received} instead of {expect}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

const SECRET: &str = "correct horse battery staple";
const CLUSTER: &str = "production";

fn strict() -> Config {
    Config {
        secrets: vec![Secret(SECRET.into())],
        cluster: Some(CLUSTER.into()),
        authentication: Authentication::Required,
        allow: vec![Glob::new("web@*")],
        ..Config::default()
    }
}

fn node(name: &str) -> NodeName {
    NodeName::parse(name).expect("a node name")
}

fn trailer() -> Trailer {
    let signed = Some(Signed { incarnation: 7, seq: 1, mentions: [3, 4].into_iter().collect() });
    let (label, stamp) = (Label::of(Some(CLUSTER)), WallTime::from_millis(START));
    Trailer { is_leaving: false, stamp, label, signed }
}

#[test]
fn a_signed_packet_is_refused_if_any_bit_flips_or_it_is_cut() {
    let ring = Keyring::new(&strict().secrets, Some(CLUSTER));
    for form in [Form::Plain, Form::Sealed([7; 16])] {
        let whole = packet::encode_with_trailer(
            &node("web@host"),
            [10, 0, 0, 1].into(),
            &trailer(),
            &ring,
            form,
        );
        let is_accepted = |packet: &[u8]| {
            matches!(receive(&mut engine(strict()), START, packet), Received::Peer(_))
        };
        assert!(is_accepted(&whole));
        for at in 0..whole.len() {
            assert!(!is_accepted(&whole[..at]), "cut to {at} bytes");
            for bit in 0..8 {
                let mut flipped = whole.clone();
                flipped[at] ^= 1 << bit;
                assert!(!is_accepted(&flipped), "bit {bit} of byte {at}");
            }
        }
    }
}

#[test]
fn a_packet_that_breaks_several_rules_is_refused_for_the_first() {
    let ours = Keyring::new(&strict().secrets, Some(CLUSTER));
    let theirs = Keyring::new(&[Secret(b"another secret".to_vec())], Some(CLUSTER));
    let stamp = WallTime::default();
    let unlabelled = Trailer { label: Label::default(), stamp, ..trailer() };
    let unsigned = Trailer { signed: None, stamp, ..trailer() };
    let stale = Trailer { stamp, ..trailer() };
    // Each packet keeps one rule more than the one before.
    let cases = [
        (Refusal::Cluster, "app@host", &unlabelled, &theirs),
        (Refusal::Unsealed, "app@host", &unsigned, &theirs),
        (Refusal::Signature, "app@host", &stale, &theirs),
        (Refusal::Filtered, "app@host", &stale, &ours),
        (Refusal::Stale, "web@host", &stale, &ours),
    ];
    for (cause, name, trailer, ring) in cases {
        let packet = packet::encode_with_trailer(
            &node(name),
            [10, 0, 0, 1].into(),
            trailer,
            ring,
            Form::Plain,
        );
        let received = receive(&mut engine(strict()), START, &packet);
        assert_eq!(received, Received::Refused(cause));
    }
}
