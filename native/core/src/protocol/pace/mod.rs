//! When to send heartbeats: on a random schedule, which is quicker while a peer is missed, and early when another node
//! should hear us soon.
//!
//! A cluster sends about [`CLUSTER_HEARTBEATS_PER_SECOND`] in all. A slot is the time in which each node may send
//! one of them. Early heartbeats draw on one budget that refills by one in four slots, so they can never cause a storm.

use std::time::Duration;

use rand_core::Rng;

use crate::{
    model::{Silence, budget::CLUSTER_HEARTBEATS_PER_SECOND},
    util::{Time, random_below},
};

/// Heartbeats of a burst: some packets are always lost.
const BURST: u8 = 4;

/// The gaps within a burst are this long, and up to that much longer.
const BURST_GAP: Duration = Duration::from_millis(50);
const BURST_SPREAD: Duration = Duration::from_millis(300);

/// Nodes that answer the same newcomer spread over this time for each of them.
const SPREAD_PER_NODE: Duration = Duration::from_millis(1);

/// Two early heartbeats are this far apart at least: one answers all newcomers of that time.
const SHORTEST_GAP: Duration = Duration::from_millis(10);

/// The budget of early heartbeats or bursts: how many at once, and the shortest time until there is one more.
const EARLY_AT_ONCE: u32 = 30;
const EARLY_REFILL: Duration = Duration::from_secs(1);

/// The budget never covers more than this time: in a large cluster a slot is long.
const LONGEST_CREDIT: Duration = Duration::from_secs(60);

/// While a peer is missed, the longest gap is this part of the time since it was lost, so it hardly prolongs an outage.
const SEARCH_DIVISOR: u32 = 100;
const SHORTEST_SEARCH_GAP: Duration = Duration::from_millis(250);

/// The schedule of our heartbeats.
#[derive(Clone, Debug)]
pub struct Pace {
    interval: Duration,
    longest_gap: Duration,
    silence: Silence,
    /// Other nodes, connected or heard lately.
    others: usize,
    /// When the last heartbeat was sent, and the random part of the longest gap that follows it.
    sent_at: Time,
    chance: f64,
    scheduled: Option<Time>,
    early: Option<Time>,
    /// Heartbeats of the burst that `early` begins or continues.
    burst_left: u8,
    /// When the last early heartbeat was sent.
    early_at: Time,
    /// When the budget of early heartbeats is full again.
    full_at: Time,
    /// Until then, the gaps are those of a search although no peer is missed.
    searches_until: Time,
    /// Heartbeats left to send before we are silent for good.
    last: Option<u8>,
}

impl Pace {
    /// Nothing is due before the [start](Self::start).
    pub fn new(interval: Duration) -> Self {
        let longest_gap = interval.max(2 * slot(1));
        Self {
            interval,
            longest_gap,
            silence: Silence::after(longest_gap),
            others: 0,
            sent_at: Time::ZERO,
            chance: 0.0,
            scheduled: None,
            early: None,
            burst_left: 0,
            early_at: Time::ZERO,
            full_at: Time::ZERO,
            searches_until: Time::ZERO,
            last: None,
        }
    }

    /// Begins with a burst at once.
    pub fn start(&mut self, now: Time) {
        if self.last.is_none() {
            self.scheduled = Some(now);
            self.early = Some(now);
            self.burst_left = BURST;
            self.full_at = Time::ZERO;
        }
    }

    /// Sends a last burst, and is silent then.
    pub fn drain(&mut self, now: Time) {
        if self.last.is_some() {
            return;
        }
        if self.scheduled.is_some() {
            self.start(now);
            self.last = Some(BURST);
        } else {
            self.last = Some(0);
            self.stop();
        }
    }

    /// Whether this node is about to stop.
    pub fn is_draining(&self) -> bool {
        self.last.is_some()
    }

    /// Nothing is due any more.
    pub fn stop(&mut self) {
        self.scheduled = None;
        self.early = None;
    }

    /// How many peers are connected, and how many there may be.
    pub fn set_size(&mut self, connected: usize, others: usize) {
        // Names that were only heard may be forged.
        self.longest_gap = self.interval.max(2 * slot(connected + 1));
        self.silence = Silence::after(self.longest_gap);
        self.others = others.max(connected);
    }

    /// Others may not know us: sends a burst soon.
    pub fn burst(&mut self, now: Time, rng: &mut impl Rng) {
        self.hurry(now, BURST, self.others, rng);
    }

    /// A node should hear us soon.
    pub fn answer(&mut self, now: Time, rng: &mut impl Rng) {
        self.hurry(now, 1, self.others, rng);
    }

    /// A node should hear us before all others that answer it.
    pub(crate) fn answer_first(&mut self, now: Time, rng: &mut impl Rng) {
        self.hurry(now, 1, 0, rng);
    }

    /// Begins a search. If it `is_urgent`, the first heartbeat is early, unless all nodes together would exceed the budget.
    pub fn lost(&mut self, now: Time, is_urgent: bool, rng: &mut impl Rng) {
        self.search(now, Duration::ZERO);
        if is_urgent && self.slot() <= Duration::from_secs(1) {
            self.answer(now, rng);
        }
    }

    /// Shortens the present gap, since a peer has been missed for this long.
    pub fn search(&mut self, now: Time, missed_for: Duration) {
        let gap = self.search_gap().max(missed_for / SEARCH_DIVISOR);
        if gap < self.longest_gap {
            self.send_by((self.sent_at + gap.mul_f64(self.chance)).max(now));
        }
    }

    /// Keeps the gaps as short as at the start of a search, since another node waits for our heartbeats.
    pub(crate) fn search_until(&mut self, now: Time, until: Time) {
        self.searches_until = self.searches_until.max(until);
        self.search(now, Duration::ZERO);
    }

    /// Ends the present gap after this time at the latest, if the cluster's budget allows.
    pub(crate) fn limit_gap(&mut self, gap: Duration) {
        self.send_by(self.sent_at + gap.max(self.search_gap()));
    }

    /// Brings the scheduled heartbeat forward, if it is later.
    fn send_by(&mut self, at: Time) {
        if let Some(due) = &mut self.scheduled {
            *due = at.min(*due);
        }
    }

    /// The longest gap at the start of a search.
    pub(crate) fn search_gap(&self) -> Duration {
        SHORTEST_SEARCH_GAP.max(2 * self.slot())
    }

    fn hurry(&mut self, now: Time, heartbeats: u8, others: usize, rng: &mut impl Rng) {
        let credit = (self.refill() * (EARLY_AT_ONCE - 1)).min(LONGEST_CREDIT);
        let allowed_at = self.full_at.before(credit);
        let spread = SPREAD_PER_NODE.saturating_mul(others.try_into().unwrap_or(u32::MAX));
        let apart = self.early_at + (self.slot() / 2).max(SHORTEST_GAP);
        let at = now.max(allowed_at).max(apart) + random_below(rng, spread);
        self.early = Some(self.early.map_or(at, |early| early.min(at)));
        self.burst_left = self.burst_left.max(heartbeats);
    }

    /// When the next heartbeat is due.
    pub fn due(&self) -> Option<Time> {
        let scheduled = self.scheduled?;
        Some(self.early.map_or(scheduled, |early| early.min(scheduled)))
    }

    /// A heartbeat is sent now.
    pub fn sent(&mut self, now: Time, rng: &mut impl Rng) {
        let was_scheduled = self.scheduled.is_some_and(|at| at <= now);
        if self.early.take_if(|at| *at <= now).is_some() {
            self.early_at = now;
            self.burst_left = self.burst_left.saturating_sub(1);
            if self.burst_left > 0 {
                self.early = Some(now + BURST_GAP + random_below(rng, BURST_SPREAD));
            } else {
                self.full_at = self.full_at.max(now) + self.refill();
            }
        } else if self.burst_left <= 1 {
            // A node that should hear us soon has heard this one.
            self.early = None;
            self.burst_left = 0;
        }
        // An early heartbeat takes the place of the next scheduled one.
        let longest = self.longest_gap();
        let least = if was_scheduled { Duration::ZERO } else { self.slot().min(longest / 2) };
        self.sent_at = now;
        self.chance = f64::from(rng.next_u32()) / f64::from(u32::MAX);
        self.scheduled = Some(now + least + (longest - least).mul_f64(self.chance));
        if now < self.searches_until {
            self.search(now, Duration::ZERO);
        }
        self.last = self.last.map(|left| left.saturating_sub(1));
        if self.last == Some(0) {
            self.stop();
        }
    }

    /// The longest gap between two heartbeats of a node.
    pub fn longest_gap(&self) -> Duration {
        self.longest_gap
    }

    pub(crate) fn silence(&self) -> Silence {
        self.silence
    }

    fn slot(&self) -> Duration {
        slot(self.others + 1)
    }

    fn refill(&self) -> Duration {
        EARLY_REFILL.max(4 * self.slot())
    }
}

fn slot(nodes: usize) -> Duration {
    let nodes = u32::try_from(nodes).unwrap_or(u32::MAX);
    Duration::from_secs(1).saturating_mul(nodes) / CLUSTER_HEARTBEATS_PER_SECOND
}
