//! An attacker in the same network who records, drops, delays and resends signed heartbeats without
//! knowing the secret.

use std::time::Duration;

use native_gossip_core::{
    Authentication, Config, Engine, Event, NodeName, Now, Received, Refusal, Report, Secret, Time,
    WallTime,
};
use rand::{RngExt, SeedableRng, rngs::StdRng};

use crate::simulation::{
    GROUP,
    machine::{Machine, at, name},
    required, secs, signing,
};

const MINUTE: u64 = 60_000;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

/// A node that accepts only signed heartbeats. Times are in milliseconds since the beginning of the
/// test.
struct Node {
    engine: Engine<StdRng>,
    /// How far its clock is behind.
    behind: u64,
}

/// A heartbeat, and when it was sent.
type Sent = (u64, Vec<u8>);

fn time(millis: u64) -> Time {
    Time::after(Duration::from_millis(millis))
}

impl Node {
    fn start(name: &str, at: u64, behind: u64) -> Self {
        let config = Config {
            secrets: vec![Secret(b"a secret".to_vec())],
            authentication: Authentication::Required,
            ..Config::default()
        };
        let seed = name.bytes().fold(at, |seed, byte| seed.rotate_left(7) ^ u64::from(byte));
        let mut engine = Engine::new(config, StdRng::seed_from_u64(seed));
        engine.set_identity(time(at), Some(NodeName::parse(name).expect("a node name")));
        Self { engine, behind }
    }

    fn now(&self, at: u64) -> Now {
        Now { time: time(at), wall: WallTime::from_millis(1_790_000_000_000 + at - self.behind) }
    }

    /// The heartbeats that are due until then.
    fn heartbeats(&mut self, until: u64) -> Vec<Sent> {
        let mut sent = Vec::new();
        while let Some(due) = self.engine.deadline().filter(|due| *due <= time(until)) {
            let at = due.since_zero().as_nanos().div_ceil(1_000_000) as u64;
            sent.extend(self.engine.heartbeat(self.now(at)).map(|packet| (at, packet)));
        }
        sent
    }

    fn hear(&mut self, at: u64, (_, packet): &Sent) -> Received {
        self.engine.receive(self.now(at), [10, 0, 0, 1].into(), packet)
    }

    fn accepts(&mut self, at: u64, sent: &Sent) -> bool {
        matches!(self.hear(at, sent), Received::Peer(_))
    }

    fn reports_a_shared_name(&mut self) -> bool {
        self.engine.take_events().iter().any(|event| matches!(event, Event::NameShared(_)))
    }
}

/// Heartbeats of a node that restarts after a minute: those before and those after.
fn restarted() -> (Vec<Sent>, Vec<Sent>) {
    let before = Node::start("peer@host", 0, 0).heartbeats(MINUTE - 1000);
    (before, Node::start("peer@host", MINUTE, 0).heartbeats(11 * MINUTE))
}

#[test]
fn recordings_from_before_a_restart_neither_keep_a_node_out_nor_make_its_name_look_shared() {
    let (before, since) = restarted();
    for heard_before in [0, 5] {
        let mut me = Node::start("me@host", 0, 0);
        assert!(before[..heard_before].iter().all(|sent| me.accepts(sent.0, sent)));
        // Each genuine heartbeat is followed by a recording.
        for (sent, old) in since.iter().zip(before.iter().rev().cycle()) {
            assert!(me.accepts(sent.0, sent), "at {}", sent.0);
            me.hear(sent.0 + 1, old);
            assert!(!me.reports_a_shared_name(), "at {}", sent.0);
        }
    }
}

#[test]
fn a_recording_older_than_a_minute_is_refused_even_if_it_was_never_heard() {
    let (before, since) = restarted();
    let (mut me, mut newcomer) = (Node::start("me@host", 0, 0), Node::start("me@host", 0, 0));
    before.iter().chain(&since).step_by(2).for_each(|sent| {
        me.hear(sent.0, sent);
    });
    for sent in before.iter().chain(&since) {
        for age in [MINUTE + 1, HOUR, 30 * DAY] {
            let at = 11 * MINUTE + age;
            assert!(!me.accepts(at, sent) && !newcomer.accepts(at, sent), "{} at {at}", sent.0);
        }
    }
}

#[test]
fn delaying_each_heartbeat_a_little_more_gains_two_minutes_at_most() {
    let mut me = Node::start("me@host", 0, 0);
    for (delay, sent) in (0..).step_by(1000).zip(Node::start("peer@host", 0, 0).heartbeats(HOUR)) {
        let is_accepted = me.accepts(sent.0 + delay, &sent);
        assert!(!is_accepted || delay <= 2 * MINUTE, "accepted after {delay} ms");
    }
}

/// Such a node is accepted because it mentions us, and a recording still has the mention.
#[test]
fn recordings_of_a_node_with_a_wrong_clock_are_refused_after_a_minute() {
    let mut me = Node::start("me@host", 0, 0);
    let mut recorded = Vec::new();
    // More incarnations than are remembered.
    for began in (0..6).map(|n| n * MINUTE) {
        let mut peer = Node::start("peer@host", began, DAY);
        for at in began..began + MINUTE {
            me.heartbeats(at).iter().for_each(|sent| drop(peer.hear(at, sent)));
            let sent = peer.heartbeats(at);
            sent.iter().for_each(|sent| drop(me.hear(at, sent)));
            recorded.extend(sent);
        }
    }
    for at in (7 * MINUTE + 1..2 * HOUR).step_by(777_777).chain([30 * DAY]) {
        me.heartbeats(at);
        assert!(recorded.iter().step_by(5).all(|sent| !me.accepts(at, sent)), "at {at}");
    }
}

#[test]
fn a_flood_of_recordings_keeps_a_node_with_a_wrong_clock_out_for_seconds_only() {
    let start = |n: u64| Node::start(&format!("n{n}@host"), n, 0).heartbeats(n);
    let old: Vec<Sent> = (0..200).flat_map(start).collect();
    for gap in [1, 10, 100] {
        let mut me = Node::start("me@host", DAY, 0);
        let mut peer = Node::start("peer@host", DAY + MINUTE, HOUR);
        let mut accepted = [false; 2];
        for (at, old) in (DAY..DAY + MINUTE + 3000).zip(old.iter().cycle()) {
            for sent in me.heartbeats(at) {
                accepted[0] |= peer.accepts(at, &sent);
            }
            for sent in peer.heartbeats(at) {
                accepted[1] |= me.accepts(at, &sent);
            }
            if at % gap == 0 {
                me.hear(at, old);
                peer.hear(at, old);
            }
        }
        assert_eq!(accepted, [true; 2], "within 3 s, with a recording every {gap} ms");
    }
}

#[test]
fn our_own_recordings_are_not_those_of_another_node_with_our_name() {
    let before = Node::start("me@host", 0, 0).heartbeats(MINUTE);
    let mut me = Node::start("me@host", MINUTE + 1000, 0);
    let since = me.heartbeats(10 * MINUTE);
    // Our clock is set back.
    me.behind = 5 * MINUTE;
    for at in (10 * MINUTE..20 * MINUTE).step_by(1000) {
        me.heartbeats(at);
        for sent in before.iter().chain(&since) {
            assert!(me.hear(at, sent) != Received::Refused(Refusal::Twin), "{} at {at}", sent.0);
        }
    }
}

/// An hour with three nodes that restart, whose heartbeats are dropped, delayed and resent at
/// random.
#[test]
fn random_attacks_keep_no_heartbeat_out_and_make_none_new_that_is_old() {
    for seed in 0..5 {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut me = Node::start("me@host", 0, 0);
        let names = ["n0@host", "n1@host", "n2@host"];
        let mut nodes = names.map(|name| Node::start(name, 0, 0));
        let mut recorded: Vec<Sent> = Vec::new();
        for at in (0..HOUR).step_by(50) {
            for (name, node) in names.iter().zip(&mut nodes) {
                if rng.random_ratio(1, 2000) {
                    *node = Node::start(name, at, 0);
                }
                for sent in node.heartbeats(at) {
                    if rng.random() {
                        assert!(me.accepts(sent.0, &sent), "seed {seed}, at {at}");
                    }
                    recorded.push(sent);
                }
            }
            let recent = recorded.len().min(if rng.random() { 40 } else { usize::MAX });
            let old = &recorded[recorded.len() - rng.random_range(1..=recent)];
            let is_accepted = me.accepts(at, old);
            assert!(!is_accepted || at - old.0 <= 2 * MINUTE, "seed {seed}: {} at {at}", old.0);
            assert!(!me.reports_a_shared_name(), "seed {seed}, at {at}");
        }
    }
}

/// The first block of every sealed heartbeat has the same plaintext, and a further key hides the
/// blocks that a splice garbles. Only recorded bytes are used, not the secret.
#[test]
fn blocks_of_sealed_heartbeats_can_not_be_spliced_into_an_invented_name() {
    type Block = [u8; 16];
    let xor = |a: &Block, b: &Block| -> Block { std::array::from_fn(|i| a[i] ^ b[i]) };
    let mut peer = Engine::new(signing(), StdRng::seed_from_u64(1));
    peer.set_identity(Time::ZERO, Some(NodeName::parse("peer@10.0.0.2").expect("a name")));
    // Ciphertext blocks, each with what it decrypts to before chaining.
    let mut known: Vec<(Block, Block)> = Vec::new();
    let first = *b"heartbeat::\x83t\0\0\0";
    let spliced = loop {
        let due = peer.deadline().expect("it runs");
        let packet = peer.heartbeat(due.into()).expect("it is due");
        let (blocks, _) = packet.as_chunks::<16>();
        known.push((blocks[1], xor(&blocks[0], &first)));
        if !known.len().is_multiple_of(100) {
            continue;
        }
        let pair = |fits: &dyn Fn(&Block) -> bool| {
            let mut pairs = known.iter().flat_map(|a| known.iter().map(move |b| (*a, *b)));
            pairs.find(|(a, b)| fits(&xor(&a.0, &b.1)))
        };
        // A map of three pairs whose first key is a big integer, and a trailer of a later version.
        let start =
            pair(&|p| p[..2] == [3, 110] && p[2] >= 28 && (20 + usize::from(p[2])) % 16 <= 11);
        let end = pair(&|p| p[..2] == *b"NG" && p[2] > 1);
        let (Some((a, b)), Some((c, d))) = (start, end) else { continue };
        let key_ends = 20 + usize::from(xor(&a.0, &b.1)[2]);
        let (mut glue, place) = ([0; 16], key_ends % 16);
        glue[place..place + 5].copy_from_slice(&[b'j', b'j', b'k', 0, (27 - place) as u8]);
        let mut blocks = vec![xor(&a.1, &first), a.0, b.0];
        blocks.resize(key_ends / 16, [0; 16]);
        blocks.extend([xor(&a.1, &glue), a.0]);
        blocks.extend([xor(&c.1, b"w\x04nodew\x08x@x.test"), c.0, d.0]);
        blocks.extend([xor(&a.1, &[16; 16]), a.0]);
        break blocks.concat();
    };
    let receive = |config| {
        let mut me = Engine::new(config, StdRng::seed_from_u64(2));
        me.set_identity(Time::ZERO, Some(NodeName::parse("me@10.0.0.1").expect("a name")));
        (
            me.receive(Now::default(), [10, 9, 9, 9].into(), &spliced),
            me.next_announcement(time(6000)),
        )
    };
    assert_eq!(receive(required()).1, None);
    let (received, dialled) = receive(signing());
    assert_eq!(dialled, None, "{received:?} after {} recorded heartbeats", known.len());
}

#[test]
fn a_withheld_heartbeat_of_a_node_with_a_right_clock_is_refused_after_two_minutes() {
    let mut peer = Machine::new("peer@there", required(), &[(2, "10.0.0.2")]);
    let mut before = Machine::new("me@here", required(), &[(2, "10.0.0.1")]);
    peer.hear("10.0.0.1", GROUP, &before.next_heartbeat());
    peer.node.report(at(peer.now), &name("me@here"), Report::Watched);
    // This node restarts while the peer still counts it as connected. The peer's heartbeats then
    // mention its new incarnation, which must not make old ones count as fresh. The misspelt name
    // only seeds another incarnation.
    let mut me = Machine::new("em@here", required(), &[(2, "10.0.0.1")]);
    me.node.set_identity(at(secs(0)), Some(name("me@here")));
    peer.hear("10.0.0.1", GROUP, &me.next_heartbeat());
    let delay = secs(540);
    me.pass(delay);
    let mut accepted = 0;
    while peer.now < secs(3600) {
        let packet = peer.next_heartbeat();
        me.pass((peer.now + delay).saturating_sub(me.now));
        accepted +=
            usize::from(matches!(me.hear("10.0.0.2", GROUP, &packet), Some(Received::Peer(_))));
    }
    assert_eq!(accepted, 0, "heartbeats that were nine minutes old");
}
