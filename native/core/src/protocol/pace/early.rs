//! Early heartbeats, for nodes that should hear us soon.
//!
//! An *answer* is one early heartbeat, and a *burst* is four. Both draw on one budget, so they can
//! never cause a storm of packets. The budget is a token bucket whose refill time grows with the
//! cluster. An answer costs one token. So does a whole burst, which pays after its last heartbeat.
//! If further requests prolong a burst, it pays a token for every four heartbeats, and pauses while
//! the bucket is empty.
//!
//! The tokens aren't counted. The bucket stores when it will be full again, and each token that is
//! taken moves that time by one refill time.

use std::time::Duration;

use rand_core::Rng;

use crate::util::{Time, random_below};

/// Heartbeats in a burst. There are several because some packets get lost.
pub(super) const BURST: u8 = 4;

/// The shortest gap within a burst.
const BURST_GAP: Duration = Duration::from_millis(50);

/// A random time up to this is added to each gap within a burst.
const BURST_SPREAD: Duration = Duration::from_millis(300);

/// Two early heartbeats are at least this far apart, and at least half a slot (see `mod.rs`), so
/// that one heartbeat answers all the newcomers that were heard in between.
const SHORTEST_GAP: Duration = Duration::from_millis(10);

/// The tokens of a full budget.
const CAPACITY: u32 = 30;

/// The time in which a small cluster's budget gains a token.
const SHORTEST_REFILL: Duration = Duration::from_secs(1);

/// The bucket holds no more tokens than it gains in this time. In a large cluster the refill is
/// slow, so a full bucket has fewer than [`CAPACITY`].
const LONGEST_CREDIT: Duration = Duration::from_secs(60);

#[derive(Clone, Debug, Default)]
pub(super) struct Early {
    due: Option<Time>,
    /// Heartbeats that are left, including the one that is due.
    left: u8,
    /// Early heartbeats that were sent since the last token was taken.
    unpaid: u8,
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
        self.unpaid = 0;
        self.full_at = Time::ZERO;
    }

    /// The first moment from `now` on at which the budget allows another early heartbeat.
    pub(super) fn allowed_at(&self, now: Time, slot: Duration) -> Time {
        // The bucket has its first token this long before it is full.
        let time_to_fill = (refill(slot) * (CAPACITY - 1)).min(LONGEST_CREDIT);
        let in_budget_at = self.full_at.saturating_sub(time_to_fill);
        let apart_at = self.sent_at + (slot / 2).max(SHORTEST_GAP);
        now.max(in_budget_at).max(apart_at)
    }

    /// Requests this many early heartbeats, beginning at `at`. If a request is already pending, the
    /// two are merged, keeping the earlier time and the greater number.
    pub(super) fn request(&mut self, at: Time, heartbeats: u8) {
        self.due = Some(self.due.map_or(at, |due| due.min(at)));
        self.left = self.left.max(heartbeats);
    }

    /// A heartbeat is sent now, whether early or scheduled.
    pub(super) fn sent(&mut self, now: Time, slot: Duration, rng: &mut impl Rng) {
        if self.due.is_some_and(|due| due <= now) {
            self.advance(now, slot, rng);
        } else if self.left <= 1 {
            // This scheduled heartbeat serves as the pending answer. A burst with more heartbeats
            // left goes on.
            self.due = None;
            self.left = 0;
            self.pay(now, slot);
        }
    }

    /// Called when an early heartbeat was sent. Takes a token if it was the last one or the fourth
    /// unpaid one, and schedules the next heartbeat of a burst.
    fn advance(&mut self, now: Time, slot: Duration, rng: &mut impl Rng) {
        self.sent_at = now;
        self.left = self.left.saturating_sub(1);
        self.unpaid += 1;
        let mut earliest = now;
        if self.left == 0 || self.unpaid == BURST {
            self.pay(now, slot);
            earliest = self.allowed_at(now, slot);
        }
        self.due = (self.left > 0).then(|| earliest + BURST_GAP + random_below(rng, BURST_SPREAD));
    }

    /// Takes one token for the unpaid heartbeats, if there are any.
    fn pay(&mut self, now: Time, slot: Duration) {
        if std::mem::take(&mut self.unpaid) > 0 {
            self.full_at = self.full_at.max(now) + refill(slot);
        }
    }
}

/// The time in which the budget gains a token. If every node sends one heartbeat per `slot`, the
/// cluster reaches its limit of heartbeats per second. A token takes at least four slots, so even
/// if all nodes keep answering, their answers only amount to a quarter of that limit.
fn refill(slot: Duration) -> Duration {
    SHORTEST_REFILL.max(4 * slot)
}

#[cfg(test)]
mod tests {
    use rand::{SeedableRng, rngs::StdRng};

    use super::*;

    /// Makes random requests for five minutes, and returns when the early heartbeats were sent.
    fn sent_after_random_requests(slot: Duration, rng: &mut StdRng) -> Vec<Time> {
        let longest_pause = Duration::from_millis(10) + random_below(rng, Duration::from_secs(2));
        let (mut early, mut now, mut sent) = (Early::default(), Time::ZERO, Vec::new());
        early.restart(now);
        while now < Time::after(Duration::from_secs(300)) {
            now += random_below(rng, longest_pause);
            while let Some(due) = early.due().filter(|due| *due <= now) {
                early.sent(due, slot, rng);
                sent.push(due);
            }
            match rng.next_u32() % 3 {
                0 => early.request(early.allowed_at(now, slot), BURST),
                1 => early.request(early.allowed_at(now, slot), 1),
                // A scheduled heartbeat, which may stand in for the last one of a burst.
                _ if early.due().is_none_or(|due| now < due) => early.sent(now, slot, rng),
                _ => {}
            }
        }
        sent
    }

    #[test]
    fn no_sequence_of_requests_exceeds_the_budget() {
        for (seed, slot_ms) in (0..300).zip([10, 500, 5_000, 50_000].into_iter().cycle()) {
            let mut rng = StdRng::seed_from_u64(seed);
            // The slots of 2, 100, 1,000 and 10,000 nodes.
            let slot = Duration::from_millis(slot_ms);
            let refill_ms = refill(slot).as_millis();
            let saved_up = u128::from(CAPACITY).min(LONGEST_CREDIT.as_millis() / refill_ms + 1);
            let sent = sent_after_random_requests(slot, &mut rng);
            for (first, began) in sent.iter().enumerate() {
                for (count, ended) in (1..).zip(&sent[first..]) {
                    let refilled = (*ended - *began).as_millis() / refill_ms + 1;
                    let allowed = u128::from(BURST) * (saved_up + refilled);
                    assert!(count <= allowed, "seed {seed}: {count} in {:?}", *ended - *began);
                }
            }
        }
    }
}
