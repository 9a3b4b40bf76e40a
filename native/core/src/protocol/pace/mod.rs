//! When to send heartbeats.
//!
//! A *scheduled* heartbeat is sent at the end of a random *gap* after the previous one. An *early*
//! heartbeat is sent before that. The engine can ask for three things:
//!
//! - An *answer*: one early heartbeat, for a node that we have just heard and that may not know us.
//! - A *burst*: four early heartbeats within about a second, when the other nodes may not know us.
//! - A *search*: shorter gaps, while a peer is lost or waits for our heartbeats.
//!
//! So there are two deadlines, and **the earlier one wins**:
//!
//! | deadline | set by | brought forward by |
//! |---|---|---|
//! | the end of the present gap | each heartbeat that is sent | a search, and `down_after` |
//! | the next early heartbeat | a burst or an answer | another burst or answer |
//!
//! No request ever postpones a deadline, so the order of requests doesn't matter.
//!
//! The whole cluster has a budget of about [`CLUSTER_HEARTBEATS_PER_SECOND`]. A *slot* is the time
//! in which each node may send one heartbeat within that budget, so it grows with the cluster. Gaps
//! are random and average half of the longest gap, so the longest gap must be at least two slots.

mod early;
mod gap;

use std::time::Duration;

use rand_core::Rng;

use self::{
    early::{BURST, Early},
    gap::Gap,
};
use crate::{
    model::{Silence, budget::CLUSTER_HEARTBEATS_PER_SECOND},
    util::{Time, random_below},
};

/// All nodes answer a newcomer. So that they don't collide, each waits a random time of up to this
/// much per node.
const SPREAD_PER_NODE: Duration = Duration::from_millis(1);

/// While we search for a lost peer, the longest gap is the time since the loss divided by this
/// number. Waiting for our next heartbeat then adds little to the length of an outage.
const SEARCH_DIVISOR: u32 = 100;
const SHORTEST_SEARCH_GAP: Duration = Duration::from_millis(250);

/// All nodes search for a lost peer at the same time, and it only has to hear one of them to come
/// back. So a search's longest gap is at least this much for each node, which limits the whole
/// cluster to 50 heartbeats per second.
const SEARCH_GAP_PER_NODE: Duration = Duration::from_millis(40);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Stopped,
    Running,
    /// The node is shutting down. It sends `left` more heartbeats, and then none.
    Draining {
        left: u8,
    },
}

/// The schedule of our heartbeats.
#[derive(Clone, Debug)]
pub struct Pace {
    phase: Phase,
    gap: Gap,
    early: Early,
    interval: Duration,
    longest_gap: Duration,
    silence: Silence,
    /// Other nodes, connected or heard lately.
    others: usize,
    /// Until then, we keep the short gaps of a search even if no peer is lost, because another node
    /// waits for our heartbeats.
    searches_until: Time,
}

/// Starting, sending and stopping.
impl Pace {
    /// Nothing is due before the [start](Self::start).
    pub fn new(interval: Duration) -> Self {
        let longest_gap = interval.max(gap_within_budget(1));
        Self {
            phase: Phase::Stopped,
            gap: Gap::default(),
            early: Early::default(),
            interval,
            longest_gap,
            silence: Silence::after(longest_gap),
            others: 0,
            searches_until: Time::ZERO,
        }
    }

    /// Begins with a burst at once.
    pub fn start(&mut self, now: Time) {
        if !self.is_draining() {
            self.phase = Phase::Running;
            self.burst_at_once(now);
        }
    }

    /// Sends a last burst, and is silent then.
    pub fn drain(&mut self, now: Time) {
        match self.phase {
            Phase::Stopped => self.phase = Phase::Draining { left: 0 },
            Phase::Running => {
                self.phase = Phase::Draining { left: BURST };
                self.burst_at_once(now);
            }
            Phase::Draining { .. } => {}
        }
    }

    /// Whether this node is about to stop.
    pub fn is_draining(&self) -> bool {
        matches!(self.phase, Phase::Draining { .. })
    }

    /// Nothing is due any more.
    pub fn stop(&mut self) {
        self.phase = if self.is_draining() { Phase::Draining { left: 0 } } else { Phase::Stopped };
    }

    /// When the next heartbeat is due.
    pub fn due(&self) -> Option<Time> {
        match (self.phase, self.early.due()) {
            (Phase::Stopped | Phase::Draining { left: 0 }, _) => None,
            (_, Some(early)) => Some(early.min(self.gap.ends())),
            (_, None) => Some(self.gap.ends()),
        }
    }

    /// A heartbeat is sent now. It begins the next gap, even if it is early.
    pub fn sent(&mut self, now: Time, rng: &mut impl Rng) {
        let is_early = now < self.gap.ends();
        let shortest = if is_early { self.shortest_gap_after_early() } else { Duration::ZERO };
        self.early.sent(now, self.slot(), rng);
        self.gap = Gap::draw(now, shortest..self.longest_gap, rng);
        if now < self.searches_until {
            self.shrink_gap(now, self.search_gap());
        }
        if let Phase::Draining { left } = &mut self.phase {
            *left = left.saturating_sub(1);
        }
    }

    /// Sets how many peers are connected, and how many were heard lately.
    pub fn set_size(&mut self, connected: usize, heard: usize) {
        // Names that were only heard may be forged, so they must not lengthen the scheduled gaps.
        self.longest_gap = self.interval.max(gap_within_budget(connected + 1));
        self.silence = Silence::after(self.longest_gap);
        // Names that were only heard do slow down early heartbeats and searches, because nodes that
        // start together hear each other before they are connected.
        self.others = heard.max(connected);
    }

    /// Unlike [`burst`](Self::burst), this doesn't wait for the budget or for a random delay.
    fn burst_at_once(&mut self, now: Time) {
        self.gap.end_at(now);
        self.early.restart(now);
    }
}

/// Requests for an early heartbeat.
impl Pace {
    /// Others may not know us: sends a burst soon.
    pub fn burst(&mut self, now: Time, rng: &mut impl Rng) {
        self.request_early(now, BURST, self.spread(rng));
    }

    /// A node should hear us soon: sends one early heartbeat.
    pub fn answer(&mut self, now: Time, rng: &mut impl Rng) {
        self.request_early(now, 1, self.spread(rng));
    }

    /// Like [`answer`](Self::answer), but without the random delay, so that the node hears us
    /// before all others.
    pub(crate) fn answer_first(&mut self, now: Time) {
        self.request_early(now, 1, Duration::ZERO);
    }

    /// Begins the search for a lost peer with an early heartbeat.
    ///
    /// All nodes lose that peer at the same time, and each would send a heartbeat. So this does
    /// nothing if the cluster has more nodes than its budget allows heartbeats in a second.
    pub fn announce_loss(&mut self, now: Time, rng: &mut impl Rng) {
        if self.slot() <= Duration::from_secs(1) {
            self.answer(now, rng);
        }
    }

    fn request_early(&mut self, now: Time, heartbeats: u8, spread: Duration) {
        let at = self.early.allowed_at(now, self.slot()) + spread;
        self.early.request(at, heartbeats);
    }

    fn spread(&self, rng: &mut impl Rng) -> Duration {
        let others = self.others.try_into().unwrap_or(u32::MAX);
        random_below(rng, SPREAD_PER_NODE.saturating_mul(others))
    }
}

/// Requests for a shorter gap.
impl Pace {
    /// Shortens the present gap, to search for a peer that was lost `missed_for` ago.
    pub fn search(&mut self, now: Time, missed_for: Duration) {
        let others = self.others.try_into().unwrap_or(u32::MAX);
        let shared = SEARCH_GAP_PER_NODE.saturating_mul(others);
        self.shrink_gap(now, self.search_gap().max(shared).max(missed_for / SEARCH_DIVISOR));
    }

    fn shrink_gap(&mut self, now: Time, longest: Duration) {
        if longest < self.longest_gap {
            self.gap.shrink(now, longest);
        }
    }

    /// Keeps the gaps as short as at the start of a search, since another node waits for our
    /// heartbeats.
    pub(crate) fn search_until(&mut self, now: Time, until: Time) {
        self.searches_until = self.searches_until.max(until);
        self.shrink_gap(now, self.search_gap());
    }

    /// Cuts the present gap to this length, but not below the [`search_gap`](Self::search_gap),
    /// which keeps the cluster within its budget. Above 200 nodes, that exceeds 2 s.
    pub(crate) fn limit_gap(&mut self, longest: Duration) {
        self.gap.cap(longest.max(self.search_gap()));
    }
}

/// Durations that follow from the size of the cluster.
impl Pace {
    /// The longest gap between two heartbeats of a node.
    pub fn longest_gap(&self) -> Duration {
        self.longest_gap
    }

    /// The longest gap at the start of a search.
    pub(crate) fn search_gap(&self) -> Duration {
        SHORTEST_SEARCH_GAP.max(gap_within_budget(self.others + 1))
    }

    pub(crate) fn silence(&self) -> Silence {
        self.silence
    }

    /// An early heartbeat uses up this node's slot, so the next scheduled one waits for a slot.
    /// Otherwise early heartbeats would add to the cluster's rate instead of replacing scheduled
    /// ones.
    ///
    /// Unlike the longest gap, the slot also counts nodes that were only heard, so it may be the
    /// longer of the two. The result is capped at half of the longest gap, which leaves a range
    /// from which to draw the next gap.
    fn shortest_gap_after_early(&self) -> Duration {
        self.slot().min(self.longest_gap / 2)
    }

    /// The slot if all nodes count, whether connected or only heard.
    fn slot(&self) -> Duration {
        slot(self.others + 1)
    }
}

/// The longest gap with which this many nodes just use up the budget: random gaps of up to two
/// slots average one slot.
fn gap_within_budget(nodes: usize) -> Duration {
    2 * slot(nodes)
}

fn slot(nodes: usize) -> Duration {
    let nodes = u32::try_from(nodes).unwrap_or(u32::MAX);
    Duration::from_secs(1).saturating_mul(nodes) / CLUSTER_HEARTBEATS_PER_SECOND
}
