//! What went wrong lately with the connection to one peer, and when to try again.

use std::time::Duration;

use crate::{Report, Time, status::Problem};

/// The pause after a failure is this part of the time since the first one, so it hardly prolongs an outage.
const PAUSE_DIVISOR: u32 = 100;
const SHORTEST_PAUSE: Duration = Duration::from_millis(50);
const LONGEST_PAUSE: Duration = Duration::from_secs(30);

/// A connection that ends sooner counts as a failure.
const STABLE: Duration = Duration::from_secs(15);

/// The same if its ticks timed out, which takes Erlang up to 75 s by default.
const STABLE_TICKS: Duration = Duration::from_secs(150);

/// While two nodes can't reach each other, `global` cuts their other connections a few seconds after each is made. So a
/// connection that ends again stays down for as long as it lasted, up to this time, which is less than a heartbeat's gap.
const HOLD_DOWN: Duration = Duration::from_secs(4);

/// This many lost connections in a row are a pattern. After one fault, `global` may cut a new connection or two.
const FLAPS: u32 = 3;

/// `global` has settled this long after one fault. Connections that still end then are a problem.
const SETTLED: Duration = Duration::from_secs(5);

/// Failures of one kind in a row.
#[derive(Clone, Copy, Debug, Default)]
struct Streak {
    count: u32,
    since: Time,
    last_at: Time,
}

impl Streak {
    /// Counts a failure. Returns when to try again.
    fn extend(&mut self, now: Time) -> Time {
        if self.count == 0 {
            self.since = now;
        }
        (self.count, self.last_at) = (self.count.saturating_add(1), now);
        now + ((now - self.since) / PAUSE_DIVISOR).clamp(SHORTEST_PAUSE, LONGEST_PAUSE)
    }
}

#[derive(Debug, Default)]
pub(super) struct Failures {
    attempts: Streak,
    /// A lost connection, and the short ones that followed it.
    ends: Streak,
    /// How long the last connection lasted.
    lasted: Duration,
    pub(super) retry_at: Time,
    pub(super) probe_at: Time,
}

impl Failures {
    pub(super) fn attempt_failed(&mut self, now: Time) {
        self.retry_at = self.attempts.extend(now);
    }

    pub(super) fn connected(&mut self) {
        self.attempts = Streak::default();
    }

    pub(super) fn connection_ended(&mut self, now: Time, lasted: Duration, report: Report) {
        if lasted >= if report == Report::TimedOut { STABLE_TICKS } else { STABLE } {
            self.ends = Streak::default();
        }
        self.lasted = lasted;
        let retry_at = self.ends.extend(now);
        self.retry_at = match self.ends.count {
            1 => now,
            _ if report == Report::TimedOut => retry_at,
            _ => retry_at.max(now + lasted.min(HOLD_DOWN)),
        };
    }

    /// What is wrong now, and since when. A failed attempt means nothing until a later heartbeat shows that the node still
    /// runs. Connections have stopped ending once one clearly outlasts the one before.
    pub(super) fn problem(&self, heard_at: Time, up_for: Duration) -> Option<(Problem, Time)> {
        let Self { attempts, ends, .. } = self;
        if attempts.count > 0 {
            return (attempts.since < heard_at).then_some((Problem::Unreachable, attempts.since));
        }
        let is_unstable =
            self.is_flapping() && ends.last_at - ends.since >= SETTLED && up_for <= 2 * self.lasted;
        is_unstable.then_some((Problem::Unstable, ends.since))
    }

    /// Failed attempts since the last connection.
    pub(super) fn attempts(&self) -> u32 {
        self.attempts.count
    }

    pub(super) fn count(&self) -> u32 {
        self.attempts.count.saturating_add(self.ends.count)
    }

    /// After a lost connection, one failed attempt is normal.
    pub(super) fn may_have_stopped(&self) -> bool {
        self.ends.count > 0 && self.attempts.count == 1
    }

    /// Whether it stays down on purpose, although no attempt has failed.
    pub(super) fn is_held_down(&self) -> bool {
        self.is_flapping() && self.attempts.count == 0
    }

    /// Whether connections keep ending. Hurrying then only makes `global` cut more of them.
    pub(super) fn is_flapping(&self) -> bool {
        self.ends.count >= FLAPS
    }
}
