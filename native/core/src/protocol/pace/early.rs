//! Early heartbeats, for nodes that should hear us soon.
//!
//! They draw on one budget, which refills by one in four slots. So they can never cause a storm.

use std::time::Duration;

use rand_core::Rng;

use crate::util::{Time, random_below};

/// Heartbeats of a burst: some packets are always lost.
pub(super) const BURST: u8 = 4;

/// The gaps within a burst are this long, and up to that much longer.
const BURST_GAP: Duration = Duration::from_millis(50);
const BURST_SPREAD: Duration = Duration::from_millis(300);

/// Two early heartbeats are this far apart at least: one answers all newcomers of that time.
const SHORTEST_GAP: Duration = Duration::from_millis(10);

/// The budget of early heartbeats or bursts: how many at once, and the shortest time until there is one more.
const AT_ONCE: u32 = 30;
const SHORTEST_REFILL: Duration = Duration::from_secs(1);

/// The budget never covers more than this time: in a large cluster a slot is long.
const LONGEST_CREDIT: Duration = Duration::from_secs(60);

#[derive(Clone, Debug, Default)]
pub(super) struct Early {
    due: Option<Time>,
    /// Heartbeats that are left, including the one that is due.
    left: u8,
    /// When the last early heartbeat was sent.
    sent_at: Time,
    /// When the budget is full again.
    full_at: Time,
}

impl Early {
    pub(super) fn due(&self) -> Option<Time> {
        self.due
    }

    /// Begins a burst at once, with a full budget.
    pub(super) fn restart(&mut self, now: Time) {
        self.due = Some(now);
        self.left = BURST;
        self.full_at = Time::ZERO;
    }

    /// The first moment from `now` on at which the budget allows another early heartbeat.
    pub(super) fn allowed_at(&self, now: Time, slot: Duration) -> Time {
        let credit = (refill(slot) * (AT_ONCE - 1)).min(LONGEST_CREDIT);
        let in_budget_at = self.full_at.saturating_sub(credit);
        let apart_at = self.sent_at + (slot / 2).max(SHORTEST_GAP);
        now.max(in_budget_at).max(apart_at)
    }

    /// Requests merge: the earliest time and the greatest number win.
    pub(super) fn request(&mut self, at: Time, heartbeats: u8) {
        self.due = Some(self.due.map_or(at, |due| due.min(at)));
        self.left = self.left.max(heartbeats);
    }

    /// A heartbeat is sent now, whether early or scheduled.
    pub(super) fn sent(&mut self, now: Time, slot: Duration, rng: &mut impl Rng) {
        if self.due.is_some_and(|due| due <= now) {
            self.advance(now, slot, rng);
        } else if self.left <= 1 {
            // The node that should hear us soon has heard the scheduled one. Only a burst goes on.
            self.due = None;
            self.left = 0;
        }
    }

    fn advance(&mut self, now: Time, slot: Duration, rng: &mut impl Rng) {
        self.sent_at = now;
        self.left = self.left.saturating_sub(1);
        if self.left > 0 {
            self.due = Some(now + BURST_GAP + random_below(rng, BURST_SPREAD));
        } else {
            self.due = None;
            self.full_at = self.full_at.max(now) + refill(slot);
        }
    }
}

fn refill(slot: Duration) -> Duration {
    SHORTEST_REFILL.max(4 * slot)
}
