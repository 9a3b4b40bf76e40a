//! The gap between one heartbeat and the next scheduled one.

use std::{ops::Range, time::Duration};

use rand_core::Rng;

use crate::util::Time;

/// A gap is drawn once, and can then only get shorter.
#[derive(Clone, Debug, Default)]
pub(super) struct Gap {
    began: Time,
    /// The random draw, from 0 to 1. A shortened gap reuses it, so nodes that all begin a search at
    /// the same moment still send at different times.
    chance: f64,
    ends: Time,
}

impl Gap {
    pub(super) fn draw(now: Time, range: Range<Duration>, rng: &mut impl Rng) -> Self {
        let chance = f64::from(rng.next_u32()) / f64::from(u32::MAX);
        let length = range.start + (range.end - range.start).mul_f64(chance);
        Self { began: now, chance, ends: now + length }
    }

    pub(super) fn ends(&self) -> Time {
        self.ends
    }

    pub(super) fn end_at(&mut self, at: Time) {
        self.ends = at;
    }

    /// Shortens the gap to the length that the same random draw gives in a range from zero to
    /// `longest`. This never lengthens the gap, or moves its end into the past.
    pub(super) fn shrink(&mut self, now: Time, longest: Duration) {
        let ends = self.began + longest.mul_f64(self.chance);
        self.ends = self.ends.min(ends.max(now));
    }

    /// Cuts it off at this length.
    pub(super) fn cap(&mut self, longest: Duration) {
        self.ends = self.ends.min(self.began + longest);
    }
}
