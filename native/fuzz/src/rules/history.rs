//! Runs one node through a *history*: a sequence of received packets, sent heartbeats and reports
//! about connections, in any order and at any time.
//!
//! The first byte of an input chooses the configuration. Each further byte is one step. Its low
//! three bits choose the kind of step, and the other five choose a variant of that kind.

use std::{collections::BTreeSet, net::IpAddr, time::Duration};

use native_gossip_core::{
    Authentication, Config, Engine, NodeName, Now, Received, Refusal, Report, Secret, Time,
    WallTime,
    budget::ATTEMPTS_AT_ONCE,
    packet::{self, Form, Keyring, Label, Signed, Trailer},
};

use super::dice::Dice;

/// Long histories find no more than short ones, and take longer.
const MAX_STEPS: usize = 64;

/// What the wall clock shows at the beginning.
const START: u64 = 1_790_000_000_000;

/// The amounts by which a step may set a wall clock, in milliseconds. Some are close to the 60 s by
/// which clocks may differ, and some are far beyond that.
const CLOCK_STEPS: [i64; 8] =
    [59_999, 60_001, -60_001, 1, 7_200_000, -7_200_000, 1_000_000_000_000, -1_790_000_000_000];

/// A node without a secret.
pub fn engine(input: &[u8]) {
    run(input, Vec::new());
}

/// A node that signs, and peers that do.
pub fn trailer(input: &[u8]) {
    run(input, vec![Secret(b"a secret".to_vec())]);
}

fn run(input: &[u8], secrets: Vec<Secret>) {
    let Some((choice, steps)) = input.split_first() else { return };
    let mut history = History::new(*choice, secrets);
    for step in steps.iter().take(MAX_STEPS) {
        history.step(step & 7, usize::from(step >> 3));
        history.announce();
        history.check();
    }
}

/// A node that sends heartbeats to ours.
#[derive(Clone)]
struct Sender {
    name: NodeName,
    incarnation: u64,
    seq: u32,
    /// How far its clock is ahead, in milliseconds.
    ahead: i64,
}

struct History {
    engine: Engine<Dice>,
    keyring: Keyring,
    is_required: bool,
    interval: Duration,
    time: Time,
    ahead: i64,
    senders: Vec<Sender>,
    /// Heartbeats that were received.
    packets: Vec<Vec<u8>>,
    received: u64,
    forged: usize,
    in_flight: BTreeSet<NodeName>,
    is_alive: bool,
}

fn name(number: usize) -> NodeName {
    NodeName::parse(&format!("{number:03x}@h")).expect("a node name")
}

impl History {
    fn new(choice: u8, secrets: Vec<Secret>) -> Self {
        let is_required = choice & 1 == 1 && !secrets.is_empty();
        let interval = [1, 250, 5_000, 86_400_000][usize::from(choice >> 1 & 3)];
        let interval = Duration::from_millis(interval);
        let keyring = Keyring::new(&secrets, None);
        let config = Config {
            secrets,
            authentication: match is_required {
                true => Authentication::Required,
                false => Authentication::Compatible,
            },
            heartbeat_interval: interval,
            max_peers: [1, 8, 40, 300][usize::from(choice >> 3 & 3)],
            refresh_interval: (choice >> 5 & 1 == 1).then_some(Duration::from_secs(5)),
            ..Config::default()
        };
        let sender = |n: usize| Sender { name: name(n), incarnation: 1000, seq: 0, ahead: 0 };
        let random = [0, u64::MAX, 1 << 40, 1 << 30][usize::from(choice >> 6)];
        Self {
            engine: Engine::new(config, Dice::new(random)),
            keyring,
            is_required,
            interval,
            time: Time::ZERO,
            ahead: 0,
            senders: (1..=4).map(sender).collect(),
            packets: Vec::new(),
            received: 0,
            forged: 0,
            in_flight: BTreeSet::new(),
            is_alive: false,
        }
    }

    fn step(&mut self, kind: u8, which: usize) {
        let index = which % self.senders.len();
        let choice = which / self.senders.len();
        match kind {
            0 => self.time += Duration::from_nanos(4_u64.pow(which.min(28) as u32)),
            1 => self.wait(which),
            2 => self.hear_sender(index, choice),
            3 => self.hear_forged([1, 2, 8, 32][index], choice),
            4 => self.hear_again(which, None),
            5 => self.hear_again(which / 4, Some(which)),
            6 => self.report(index, choice),
            _ => self.change(which),
        }
    }

    fn now(&self) -> Now {
        let now = START + self.time.since_zero().as_millis() as u64;
        Now { time: self.time, wall: WallTime::from_millis(now.saturating_add_signed(self.ahead)) }
    }

    /// Waits until something is due, or a nanosecond less, and sends.
    fn wait(&mut self, which: usize) {
        let deadline = match which & 1 {
            0 => self.engine.deadline(),
            _ => self.engine.announcement_deadline(),
        };
        let at = deadline.unwrap_or(self.time).since_zero();
        self.time = self
            .time
            .max(Time::after(at.saturating_sub(Duration::from_nanos(which as u64 >> 1 & 1))));
        let is_due = self.engine.deadline().is_some_and(|due| due <= self.time);
        let heartbeat = self.engine.heartbeat(self.now());
        assert_eq!(heartbeat.is_some(), is_due);
        if let Some(packet) = heartbeat {
            assert_eq!(self.hear(&packet), Received::Own, "our own heartbeat is an echo");
            self.packets.push(packet);
        }
    }

    fn hear_sender(&mut self, index: usize, choice: usize) {
        let now = self.now().wall.millis();
        let sender = &mut self.senders[index];
        match choice {
            1 => sender.seq = sender.seq.saturating_add(64),
            2 => (sender.incarnation, sender.seq) = (sender.incarnation + 1, 0),
            3 => sender.ahead += CLOCK_STEPS[sender.seq as usize % CLOCK_STEPS.len()],
            _ => {}
        }
        sender.seq = sender.seq.saturating_add(1);
        // A signed heartbeat can *mention* incarnations, which are the IDs of other nodes' runs.
        // `Dice` makes ours small numbers, so some of these ranges include it.
        let first = sender.seq.into();
        let mentions = if choice >= 4 { first..first + 8 } else { 0..0 };
        let signed = Signed {
            incarnation: sender.incarnation,
            seq: sender.seq,
            mentions: mentions.collect(),
        };
        let trailer = Trailer {
            is_leaving: choice == 7,
            stamp: WallTime::from_millis(now.saturating_add_signed(sender.ahead)),
            label: Label::default(),
            signed: (!self.keyring.is_empty()).then_some(signed),
        };
        let packet = packet::encode_with_trailer(
            &sender.name,
            [10, 0, 0, 1].into(),
            &trailer,
            &self.keyring,
            Form::Plain,
        );
        self.hear(&packet);
        self.packets.push(packet);
    }

    /// Hears many forged names, which anyone can make up if heartbeats need no signature.
    fn hear_forged(&mut self, count: usize, choice: usize) {
        for _ in 0..count {
            self.forged = (self.forged + 1) % 400;
            let packet =
                packet::encode(&name(100 + self.forged), &self.keyring, [choice as u8; 16]);
            let received = self.hear(&packet);
            assert!(!self.is_required || matches!(received, Received::Refused(_)));
        }
    }

    /// Hears one of the last packets again, with a flipped bit if one is chosen.
    fn hear_again(&mut self, which: usize, bit: Option<usize>) {
        let Some(mut packet) = self.packets.iter().rev().nth(which).cloned() else { return };
        if let Some(bit) = bit {
            let at = packet.len() - 1 - bit * 7 % packet.len();
            packet[at] ^= 1 << (bit % 8);
        }
        let received = self.hear(&packet);
        let is_refused = matches!(received, Received::Refused(_));
        assert!(bit.is_none() || !self.is_required || is_refused, "changed: {received:?}");
    }

    fn hear(&mut self, packet: &[u8]) -> Received {
        let (due, dial_at) = (self.engine.deadline(), self.engine.announcement_deadline());
        let source = IpAddr::from([10, 0, 0, self.forged as u8]);
        let received = self.engine.receive(self.now(), source, packet);
        self.received += 1;
        assert!(self.engine.deadline() <= due, "a packet puts a heartbeat off");
        if let Received::Refused(_) = received {
            assert_eq!(
                self.engine.announcement_deadline(),
                dial_at,
                "a refused packet is answered"
            );
        }
        received
    }

    fn report(&mut self, index: usize, choice: usize) {
        let node = match choice & 1 {
            0 => self.in_flight.iter().nth(index).cloned(),
            _ => Some(self.senders[index].name.clone()),
        };
        let Some(node) = node else { return };
        let report = [Report::Connected, Report::Unreachable, Report::Down][choice / 2 % 3];
        self.engine.report(self.time, &node, report);
        self.in_flight.remove(&node);
    }

    fn change(&mut self, which: usize) {
        match which {
            0 => self.set_name(None),
            1..8 => self.set_name(Some(name(which))),
            8..16 => self.ahead += CLOCK_STEPS[which - 8],
            _ => self.engine.burst(self.time),
        }
    }

    fn set_name(&mut self, name: Option<NodeName>) {
        self.is_alive = name.is_some();
        self.engine.set_identity(self.time, name);
    }

    fn announce(&mut self) {
        while let Some(node) = self.engine.next_announcement(self.time) {
            self.in_flight.insert(node);
        }
        let deadline = self.engine.announcement_deadline();
        assert!(deadline.is_none_or(|at| at > self.time), "a peer whose turn it is waits");
    }

    fn check(&self) {
        let counters = self.engine.counters();
        let refused: u64 = Refusal::ALL.iter().map(|cause| counters.refused(*cause)).sum();
        assert_eq!(counters.received, self.received);
        assert_eq!(
            counters.received,
            counters.accepted + counters.copied + counters.echoed + refused
        );
        let deadline = self.engine.deadline();
        assert_eq!(deadline.is_some(), self.is_alive);
        // The next heartbeat may be due later than the interval, because a large cluster stretches
        // the gaps. With up to 300 peers here, that adds less than 5 s.
        let latest = self.time + self.interval + Duration::from_secs(5);
        assert!(deadline.is_none_or(|at| at <= latest), "silent for too long");
        assert!(self.in_flight.len() <= 300.max(ATTEMPTS_AT_ONCE));
    }
}
