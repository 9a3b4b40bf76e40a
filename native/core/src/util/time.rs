//! Time is always passed in: nothing in this crate reads a clock.

use std::{
    ops::{Add, AddAssign, Sub},
    time::Duration,
};

use rand_core::Rng;

/// A moment of the monotonic clock, which never runs backwards.
///
/// It is stored as nanoseconds, because each peer holds a dozen moments and a `Duration` is twice
/// as large.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Time(u64);

/// A moment of the wall clock, which may be wrong and may be set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WallTime(u64);

/// The present, on both clocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Now {
    /// For deadlines and durations.
    pub time: Time,
    /// For comparisons with the clocks of other hosts.
    pub wall: WallTime,
}

impl Time {
    pub const ZERO: Self = Self(0);

    pub const fn after(since_zero: Duration) -> Self {
        let whole = since_zero.as_secs().saturating_mul(1_000_000_000);
        Self(whole.saturating_add(since_zero.subsec_nanos() as u64))
    }

    pub const fn since_zero(self) -> Duration {
        Duration::from_nanos(self.0)
    }

    /// The moment `length` earlier, but not before [`ZERO`](Self::ZERO).
    pub(crate) fn saturating_sub(self, length: Duration) -> Self {
        Self::after(self.since_zero().saturating_sub(length))
    }
}

impl WallTime {
    /// Milliseconds since the start of 1970 (UTC).
    pub const fn from_millis(millis: u64) -> Self {
        Self(millis)
    }

    pub const fn millis(self) -> u64 {
        self.0
    }
}

impl From<Time> for Now {
    /// For callers that don't need the wall clock.
    fn from(time: Time) -> Self {
        Self { time, wall: WallTime::default() }
    }
}

impl Add<Duration> for Time {
    type Output = Self;

    fn add(self, length: Duration) -> Self {
        Self(self.0.saturating_add(Self::after(length).0))
    }
}

impl AddAssign<Duration> for Time {
    fn add_assign(&mut self, length: Duration) {
        *self = *self + length;
    }
}

impl Sub for Time {
    type Output = Duration;

    /// The time since `earlier`; zero if that is later.
    fn sub(self, earlier: Self) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

/// A random duration below `bound`.
pub(crate) fn random_below(rng: &mut impl Rng, bound: Duration) -> Duration {
    let nanos = u64::try_from(bound.as_nanos()).unwrap_or(u64::MAX).max(1);
    Duration::from_nanos(rng.next_u64() % nanos)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_between_two_moments_is_never_negative() {
        let (early, late) =
            (Time::after(Duration::from_secs(1)), Time::after(Duration::from_secs(3)));
        assert_eq!(late - early, Duration::from_secs(2));
        assert_eq!(early - late, Duration::ZERO);
    }

    #[test]
    fn a_length_of_time_leads_from_one_moment_to_another() {
        let mut time = Time::ZERO + Duration::from_secs(1);
        time += Duration::from_secs(1);
        assert_eq!(time.since_zero(), Duration::from_secs(2));
        assert_eq!(time + Duration::MAX, Time::after(Duration::MAX));
    }
    #[test]
    fn a_wall_clock_shows_the_milliseconds_that_it_was_made_of() {
        assert_eq!(WallTime::from_millis(1_700_000_000_000).millis(), 1_700_000_000_000);
    }
}
