//! In which order, and how often, a node connects to the peers that it hears.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, BinaryHeap},
    net::IpAddr,
    time::Duration,
};

use native_gossip_core::{
    Config, Engine, Event, NodeName, Report, Time,
    budget::ATTEMPTS_AT_ONCE,
    packet::{self, Keyring},
    status::PeerState,
};
use rand::{RngExt, SeedableRng, rngs::StdRng};

use crate::simulation::{
    GROUP,
    machine::{Machine, at, name},
    millis, secs, signing,
};

/// The longest gap between two heartbeats of a peer.
const GAP: Duration = secs(5);

/// Erlang's `net_setuptime`.
const SETUP_TIME: Duration = secs(7);

/// What becomes of connection attempts to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Answer {
    /// They succeed within 300 ms.
    Connects,
    /// They take this much of a CPU, which they share with the attempts in flight, and fail after
    /// [`SETUP_TIME`].
    Costs(Duration),
    /// They succeed, and the connection ends after 2 s.
    Breaks,
    /// They fail after this time.
    Silence(Duration),
}

struct Peer {
    name: NodeName,
    source: IpAddr,
    answer: Answer,
    connected_at: Option<Time>,
    attempts: usize,
}

/// One node, and peers that speak to it but don't connect.
struct Crowd {
    now: Time,
    engine: Engine<StdRng>,
    peers: Vec<Peer>,
    queue: BinaryHeap<Reverse<(Time, Happening)>>,
    in_flight: usize,
    /// How late the node wakes up, as with a CPU limit.
    delay: Duration,
    rng: StdRng,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Happening {
    Heartbeat(usize),
    AttemptEnds(usize),
    AttemptFails(usize),
    ConnectionEnds(usize),
    Deadline,
}

impl Crowd {
    fn new(config: Config, seed: u64) -> Self {
        let mut engine = Engine::new(config, StdRng::seed_from_u64(seed));
        engine.set_identity(Time::ZERO, NodeName::parse("me@host").ok());
        Self {
            now: Time::ZERO,
            engine,
            peers: Vec::new(),
            queue: BinaryHeap::new(),
            in_flight: 0,
            delay: Duration::ZERO,
            rng: StdRng::seed_from_u64(!seed),
        }
    }

    /// Peers that begin to speak within a gap, each from a host of its own or all from one.
    fn join(&mut self, count: usize, answer: Answer, is_one_host: bool) {
        for _ in 0..count {
            let n = self.peers.len();
            let name = NodeName::parse(&format!("n{n}@host")).expect("a node name");
            let host = if is_one_host { 0 } else { u32::try_from(n).expect("few") };
            let source = host.to_be_bytes().into();
            self.peers.push(Peer { name, source, answer, connected_at: None, attempts: 0 });
            let at = self.now + GAP.mul_f64(self.rng.random());
            self.queue.push(Reverse((at, Happening::Heartbeat(n))));
        }
    }

    /// Waits until all peers are connected that can be, and returns how long that took.
    #[track_caller]
    fn connect_all(&mut self, longest: Duration) -> Duration {
        let (began, end) = (self.now, self.now + longest);
        let waits = |peer: &Peer| {
            matches!(peer.answer, Answer::Connects | Answer::Costs(_))
                && peer.connected_at.is_none()
        };
        while self.peers.iter().any(waits) {
            assert!(self.step(end), "waited {longest:?} for all peers to be connected");
        }
        self.now - began
    }

    fn pass(&mut self, time: Duration) {
        let end = self.now + time;
        while self.step(end) {}
    }

    fn step(&mut self, end: Time) -> bool {
        if self.queue.peek().is_none_or(|Reverse((at, _))| *at > end) {
            self.now = end;
            return false;
        }
        let Some(Reverse((now, happening))) = self.queue.pop() else { return false };
        self.now = now;
        self.engine.woke_late(self.delay);
        match happening {
            Happening::Heartbeat(n) => {
                let Peer { name, source, .. } = &self.peers[n];
                let packet = packet::encode(name, &Keyring::default(), [0; 16]);
                self.engine.receive(now.into(), *source, &packet);
                let at = now + GAP.mul_f64(self.rng.random());
                self.queue.push(Reverse((at, Happening::Heartbeat(n))));
            }
            Happening::AttemptEnds(n) => self.end_attempt(n),
            Happening::AttemptFails(n) => {
                self.in_flight -= 1;
                self.report(n, Report::Unreachable);
            }
            Happening::ConnectionEnds(n) => self.report(n, Report::Down),
            Happening::Deadline => {}
        }
        while let Some(node) = self.engine.next_announcement(now) {
            self.begin_attempt(&node);
        }
        let deadline = self.engine.announcement_deadline();
        assert!(deadline.is_none_or(|at| at > now), "a peer whose turn it is was not announced");
        self.queue.extend(deadline.map(|at| Reverse((at, Happening::Deadline))));
        true
    }

    fn begin_attempt(&mut self, node: &NodeName) {
        let n = self.peers.iter().position(|peer| peer.name == *node).expect("one of the peers");
        self.peers[n].attempts += 1;
        self.in_flight += 1;
        assert!(self.in_flight <= ATTEMPTS_AT_ONCE, "too many attempts at {:?}", self.now);
        let sharing = u32::try_from(self.in_flight).expect("few");
        let (time, end) = match self.peers[n].answer {
            Answer::Silence(time) => (time, Happening::AttemptFails(n)),
            Answer::Costs(cpu) if cpu * sharing > SETUP_TIME => {
                (SETUP_TIME, Happening::AttemptFails(n))
            }
            Answer::Costs(cpu) => (cpu * sharing, Happening::AttemptEnds(n)),
            _ => (millis(300).mul_f64(self.rng.random()), Happening::AttemptEnds(n)),
        };
        self.queue.push(Reverse((self.now + time, end)));
    }

    fn end_attempt(&mut self, n: usize) {
        self.in_flight -= 1;
        let answer = self.peers[n].answer;
        self.peers[n].connected_at = Some(self.now);
        self.report(n, Report::Connected);
        if answer == Answer::Breaks {
            self.queue.push(Reverse((self.now + secs(2), Happening::ConnectionEnds(n))));
        }
    }

    fn report(&mut self, n: usize, report: Report) {
        self.engine.report(self.now, &self.peers[n].name, report);
    }
}

#[test]
fn of_two_nodes_one_connects_at_once_and_the_other_gives_it_time() {
    let connects = |me: &str, peer: &str, after: Duration| {
        let mut engine = Engine::new(Config::default(), StdRng::seed_from_u64(1));
        engine.set_identity(Time::ZERO, NodeName::parse(me).ok());
        let peer = NodeName::parse(peer).expect("a node name");
        let packet = packet::encode(&peer, &Keyring::default(), [0; 16]);
        engine.receive(Time::ZERO.into(), [10, 0, 0, 1].into(), &packet);
        engine.next_announcement(Time::after(after)).is_some()
    };
    for (one, other) in
        [("a@host", "b@host"), ("a@host", "c@host"), ("app@10.0.0.1", "app@10.0.0.2")]
    {
        let at_once = [connects(one, other, millis(400)), connects(other, one, millis(400))];
        assert!(at_once[0] != at_once[1], "{one} and {other}: {at_once:?}");
        assert!(connects(one, other, GAP) && connects(other, one, GAP), "{one} and {other}");
    }
}

/// Erlang gives up a silent host after 7 s, and Elixir an attempt that never returns after 15 s.
#[test]
fn silent_peers_put_500_others_off_by_three_times_at_most() {
    let mut undisturbed = Duration::ZERO;
    for (silent, time) in [(0, 7), (50, 7), (200, 15), (500, 7)] {
        let mut crowd = Crowd::new(Config::default(), 1);
        crowd.join(500, Answer::Connects, false);
        crowd.join(silent, Answer::Silence(secs(time)), false);
        let took = crowd.connect_all(secs(100));
        let mut times: Vec<_> = crowd.peers.iter().filter_map(|peer| peer.connected_at).collect();
        times.sort();
        let [half, most] = [250, 450].map(|n| times[n].since_zero());
        println!("{silent} silent peers: half {half:.1?}, 90 % {most:.1?}, all {took:.1?}");
        if silent == 0 {
            undisturbed = took;
        }
        assert!(took <= undisturbed * 3, "{took:?} with {silent} silent peers");
    }
}

#[test]
fn slow_handshakes_finish_within_the_setup_time() {
    for cpu in [100, 300, 600, 1000].map(millis) {
        let mut crowd = Crowd::new(Config::default(), 1);
        crowd.join(100, Answer::Costs(cpu), false);
        crowd.connect_all(2 * GAP + 100 * cpu);
        let attempts: usize = crowd.peers.iter().map(|peer| peer.attempts).sum();
        assert_eq!(attempts, 100, "with handshakes of {cpu:?}");
    }
}

#[test]
fn a_node_that_wakes_late_does_not_take_its_first_handshakes_for_dead_hosts() {
    let mut crowd = Crowd::new(Config::default(), 1);
    crowd.delay = millis(80);
    crowd.join(100, Answer::Costs(millis(1500)), false);
    crowd.connect_all(secs(200));
    assert!(crowd.peers.iter().all(|peer| peer.attempts == 1));
}

#[test]
fn very_slow_handshakes_run_one_at_a_time() {
    let mut crowd = Crowd::new(Config::default(), 1);
    crowd.delay = millis(80);
    crowd.join(100, Answer::Costs(secs(2)), false);
    crowd.pass(secs(10));
    for _ in 0..60 {
        crowd.pass(secs(1));
        assert_eq!(crowd.in_flight, 1, "at {:?}", crowd.now);
    }
}

#[test]
fn a_node_that_is_always_late_still_gets_past_dead_hosts() {
    let mut crowd = Crowd::new(Config::default(), 1);
    crowd.delay = millis(25);
    crowd.join(20, Answer::Silence(SETUP_TIME), false);
    crowd.pass(GAP + SETUP_TIME);
    assert!(crowd.peers.iter().all(|peer| peer.attempts > 0));
}

#[test]
fn silent_peers_delay_a_new_one_by_a_second_at_most() {
    for (silent, is_one_host) in [(3, false), (20, false), (200, false), (200, true)] {
        let mut crowd = Crowd::new(Config::default(), 1);
        crowd.join(silent, Answer::Silence(SETUP_TIME), is_one_host);
        crowd.pass(GAP);
        crowd.join(1, Answer::Connects, false);
        // With this name, it is up to us to dial first.
        crowd.peers[silent].name = name("honest@host");
        crowd.queue.push(Reverse((crowd.now, Happening::Heartbeat(silent))));
        crowd.pass(secs(1));
        assert_eq!(crowd.peers[silent].attempts, 1, "behind {silent} silent peers");
    }
}

#[test]
fn no_peer_is_probed_while_handshakes_are_slow() {
    let probes = |cpu: Duration| {
        let mut crowd = Crowd::new(Config::default(), 1);
        crowd.join(1, Answer::Silence(millis(1)), false);
        crowd.pass(secs(20));
        crowd.join(100, Answer::Costs(cpu), false);
        crowd.pass(secs(10));
        crowd.engine.take_events();
        crowd.pass(secs(40));
        let events = crowd.engine.take_events();
        events.iter().filter(|event| matches!(event, Event::ProbeDue(_))).count()
    };
    assert!(probes(millis(5)) > 0);
    assert_eq!(probes(millis(600)), 0);
}

#[test]
fn after_a_loss_the_greater_name_dials_first() {
    let dials_within = |me: &str, other: &str, time: Duration| {
        let [mut engine, mut peer] = [(me, 1), (other, 2)].map(|(node, seed)| {
            let mut engine = Engine::new(signing(), StdRng::seed_from_u64(seed));
            engine.set_identity(Time::ZERO, Some(name(node)));
            engine
        });
        for (now, report) in [(secs(30), Report::Watched), (secs(60), Report::Down)] {
            engine.report(Time::after(now), &name(other), report);
            let packet = peer.heartbeat(at(now)).expect("one is due");
            engine.receive(at(now), [10, 0, 0, 1].into(), &packet);
        }
        engine.next_announcement(Time::after(secs(60) + time)).is_some()
    };
    assert!(dials_within("b@host", "a@host", Duration::ZERO));
    assert!(!dials_within("a@host", "b@host", millis(400)));
    assert!(dials_within("a@host", "b@host", millis(500)));
}

#[test]
fn fifty_nodes_behind_one_address_are_connected_as_soon_as_they_are_heard() {
    let mut crowd = Crowd::new(Config { max_peers: 100, ..Config::default() }, 1);
    crowd.join(50, Answer::Connects, true);
    crowd.connect_all(secs(15));
}

#[test]
fn a_peer_that_cannot_be_connected_to_for_long_is_tried_every_half_minute() {
    for answer in [Answer::Breaks, Answer::Silence(millis(1))] {
        let mut crowd = Crowd::new(Config::default(), 1);
        crowd.join(1, answer, false);
        crowd.pass(secs(3000));
        crowd.peers[0].attempts = 0;
        crowd.pass(secs(600));
        let attempts = crowd.peers[0].attempts;
        assert!((18..=21).contains(&attempts), "{answer:?}: {attempts} attempts in ten minutes");
    }
}

/// The failed attempts in the second half minute in which a peer sends at the pace of a search.
fn attempts_during_search(was_connected: bool) -> usize {
    let mut engine = Engine::new(Config::default(), StdRng::seed_from_u64(1));
    engine.set_identity(Time::ZERO, Some(name("me@host")));
    let peer = name("peer@host");
    let packet = packet::encode(&peer, &Keyring::default(), [0; 16]);
    let mut attempts = 0;
    for heartbeat in 0..480 {
        let now = Time::after(millis(125) * heartbeat);
        engine.receive(now.into(), [10, 0, 0, 1].into(), &packet);
        if was_connected && heartbeat == 0 {
            engine.report(now, &peer, Report::Watched);
            engine.report(now, &peer, Report::Down);
        }
        if engine.next_announcement(now).is_some() {
            engine.report(now, &peer, Report::Unreachable);
            attempts += usize::from(heartbeat >= 240);
        }
    }
    attempts
}

#[test]
fn a_search_only_multiplies_the_dials_of_a_node_that_was_lost() {
    assert_eq!(attempts_during_search(false), 15);
    assert!(attempts_during_search(true) > 50);
}

#[test]
fn a_full_table_takes_in_a_new_peer_in_place_of_one_that_fell_silent() {
    let mut crowd = Crowd::new(Config { max_peers: 16, ..Config::default() }, 1);
    crowd.join(16, Answer::Silence(millis(1)), false);
    crowd.pass(secs(60));
    crowd.join(1, Answer::Connects, false);
    crowd.pass(secs(60));
    assert_eq!(crowd.peers[16].connected_at, None, "all others were heard lately");
    // The others are gone.
    crowd.queue.retain(|Reverse((_, happening))| *happening == Happening::Heartbeat(16));
    crowd.connect_all(secs(180));
}

/// Nor is one announced twice.
#[test]
fn no_order_of_heartbeats_and_reports_leaves_a_peer_stuck() {
    for seed in 0..400 {
        let mut rng = StdRng::seed_from_u64(seed);
        let base = if seed % 2 == 0 { signing() } else { Config::default() };
        let config = Config { refresh_interval: (seed % 4 < 2).then_some(secs(5)), ..base };
        let names: Vec<_> = (0..4).map(|n| name(&format!("p{n}@h"))).collect();
        let start = |n: usize, now: Duration, rng: &mut StdRng| {
            let mut engine = Engine::new(config.clone(), StdRng::seed_from_u64(rng.random()));
            engine.set_identity(Time::after(now), Some(names[n].clone()));
            engine
        };
        let mut me = Machine::new("me@h", config.clone(), &[(2, "10.0.0.1")]);
        let mut peers: Vec<_> = (0..4).map(|n| start(n, secs(0), &mut rng)).collect();
        let (mut in_flight, mut muted) = (BTreeMap::new(), BTreeSet::new());
        for step in 0..6000 {
            let is_calm = step >= 5000;
            me.now += millis(100);
            let (now, n) = (at(me.now), rng.random_range(0..4));
            match if is_calm { 99 } else { rng.random_range(0..200) } {
                0 => peers[n] = start(n, me.now, &mut rng),
                1 => peers[n].drain(now.time),
                2 if !muted.remove(&n) => drop(muted.insert(n)),
                kind @ 3..30 => {
                    use Report::*;
                    let report = [Connected, Watched, Unreachable, Down, TimedOut][kind % 5];
                    me.node.report(now, &names[n], report);
                    in_flight.remove(&names[n]);
                }
                _ => {}
            }
            if step == 5000 {
                muted.clear();
                peers = (0..4).map(|n| start(n, me.now, &mut rng)).collect();
            }
            me.node.advance(now, &mut me.wire);
            for (n, peer) in peers.iter_mut().enumerate() {
                if let Some(packet) = peer.heartbeat(now).filter(|_| !muted.contains(&n)) {
                    me.hear("10.0.0.2", GROUP, &packet);
                }
            }
            while let Some(node) = me.node.next_announcement(now) {
                assert!(in_flight.insert(node, me.now).is_none(), "twice: seed {seed}, {step}");
            }
            // Elixir ends an attempt after 28 s.
            in_flight.retain(|node, began| {
                let ends = is_calm || me.now - *began > secs(28);
                if ends {
                    me.node.report(
                        now,
                        node,
                        if is_calm { Report::Watched } else { Report::Unreachable },
                    );
                }
                !ends
            });
        }
        let states: Vec<_> = me.node.peers(at(me.now)).into_iter().map(|p| p.state).collect();
        assert_eq!(states, [const { PeerState::Connected }; 4], "seed {seed}");
    }
}
