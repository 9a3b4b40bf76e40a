//! The connection to one peer. The first row that fits applies:
//!
//! | row | in state | on | next state |
//! |---|---|---|---|
//! | 1 | `Idle` | `Heard` | `Queued`, due when the pause after the last failure ends |
//! | 2 | `Up`, and a recheck is due | `Heard` | `Up`, with the recheck queued |
//! | 3 | `Queued` | `Restarted` or `Goodbye` | `Idle` |
//! | 4 | `Queued` | `Hurry` | `Queued`, due at once |
//! | 5 | `Queued` | `Turn` | `Dialling` |
//! | 6 | `Up` | `Turn` | `Up`, with no recheck before the next report |
//! | 7 | any | `Connected` | `Up` |
//! | 8 | any | `Unreachable` | `Idle` |
//! | 9 | `Up` | `Restarted` | `Up`, in doubt for a second |
//! | 10 | `Up`, in doubt | `Ended`, since the connection closed | `Queued`, as in row 1 |
//! | 11 | any but `Idle` | `Ended`, since this host has a new address | `Queued`, as in row 1 |
//! | 12 | any | `Ended` | `Idle` |
//! | 13 | any | anything else | the same |
//!
//! A *recheck* announces a connected peer again, which means that Elixir is asked to connect to it.
//! Only a custom `connect` or `list_nodes` needs that, because it may drop a peer without a report.
//!
//! A connection is *in doubt* when its peer has just restarted. If the peer's host has rebooted,
//! the connection is dead, and closes as soon as Elixir sends something over it.

use std::time::Duration;

use super::failures::Failures;
use crate::{
    model::{DisconnectReason, status::Problem},
    util::Time,
};

/// A rebooted host resets the connection within this time, once we send something.
const DOUBT: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum State {
    /// The peer's next heartbeat queues it.
    #[default]
    Idle,
    Queued(Turn),
    Dialling,
    Up(Up),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Up {
    since: Time,
    /// Whether the end of the connection will be reported.
    is_watched: bool,
    /// Until then, the connection is in doubt.
    doubted_until: Time,
    recheck: Recheck,
}

/// When a connected peer is announced again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Recheck {
    Never,
    /// The peer's first heartbeat at or after this time queues the recheck.
    After(Time),
    Queued(Time),
}

/// A peer's turn in the queue of dials.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Turn {
    pub(super) at: Time,
    /// The peer has had a turn before: an attempt or a connection has failed, or this is a recheck.
    pub(super) is_retry: bool,
    /// Our dial is delayed, so that the peer can dial first.
    pub(super) yields: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Input {
    /// A heartbeat calls for an attempt. The peer has `head_start` to dial first.
    Heard {
        head_start: Duration,
    },
    /// The peer has restarted, or this node has a new name.
    Restarted,
    Goodbye,
    /// Another peer has connected, so the network may be back: skip the rest of the pause.
    Hurry,
    /// The peer's turn has come, and it is being announced to Elixir.
    Turn,
    Connected {
        is_watched: bool,
        recheck: Recheck,
    },
    /// The attempt has failed. `usual_gap` is the time between two ordinary heartbeats.
    Unreachable {
        usual_gap: Duration,
    },
    Ended(DisconnectReason),
}

/// What an input has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    Began,
    Failed,
    Doubted,
    Ended(DisconnectReason),
}

#[derive(Debug, Default)]
pub(super) struct Connection {
    state: State,
    failures: Failures,
    /// When it ended without a goodbye, unless the peer was heard or connected since. While this is
    /// set, the peer is *lost* or *missed*, and we search for it.
    lost_at: Option<Time>,
    /// Whether a connection has ended since the peer started. Unlike `failures`, this outlasts an
    /// outage.
    has_ended: bool,
    /// When the peer may be probed again.
    probe_at: Time,
}

impl Connection {
    pub(super) fn apply(&mut self, now: Time, input: Input) -> Option<Change> {
        let change = self.record(now, input);
        self.state = self.next_state(now, input);
        change
    }

    /// Records the input in the history of failures, which determines the pause before the next
    /// dial and the problems in the status. Returns what has changed.
    fn record(&mut self, now: Time, input: Input) -> Option<Change> {
        match input {
            Input::Heard { .. } | Input::Hurry | Input::Turn => None,
            Input::Restarted => {
                self.forget_failures();
                self.has_ended = false;
                self.is_up().then_some(Change::Doubted)
            }
            Input::Goodbye => {
                self.forget_failures();
                None
            }
            Input::Connected { .. } => {
                self.failures.connected(now);
                self.lost_at = None;
                (!self.is_up()).then_some(Change::Began)
            }
            Input::Unreachable { usual_gap } => {
                self.failures.attempt_failed(now, usual_gap);
                Some(Change::Failed)
            }
            Input::Ended(_) if self.is_idle() => None,
            Input::Ended(reason) => {
                self.failures.connection_ended(now, self.up_for(now), reason);
                self.lost_at = (reason != DisconnectReason::Left).then_some(now);
                self.has_ended = true;
                Some(Change::Ended(reason))
            }
        }
    }

    fn next_state(&self, now: Time, input: Input) -> State {
        use DisconnectReason::{Closed, Moved};
        use State::{Dialling, Idle, Queued};

        match (self.state, input) {
            // Row 1.
            (Idle, Input::Heard { head_start }) => self.queued(now, head_start),
            // Row 2.
            (State::Up(up), Input::Heard { .. }) => {
                State::Up(Up { recheck: up.recheck.queue_if_due(now), ..up })
            }
            // Row 3.
            (Queued(_), Input::Restarted | Input::Goodbye) => Idle,
            // Row 4.
            (Queued(turn), Input::Hurry) => Queued(Turn { at: now, ..turn }),
            // Row 5.
            (Queued(_), Input::Turn) => Dialling,
            // Row 6.
            (State::Up(up), Input::Turn) => State::Up(Up { recheck: Recheck::Never, ..up }),
            // Row 7.
            (_, Input::Connected { is_watched, recheck }) => {
                let since = self.up().map_or(now, |up| up.since);
                State::Up(Up { since, is_watched, doubted_until: Time::ZERO, recheck })
            }
            // Row 8.
            (_, Input::Unreachable { .. }) => Idle,
            // Row 9.
            (State::Up(up), Input::Restarted) => State::Up(Up { doubted_until: now + DOUBT, ..up }),
            // Rows 10 and 11. We know where the peer is, so there is no need to hear it first.
            (State::Up(up), Input::Ended(Closed)) if now < up.doubted_until => {
                self.queued(now, Duration::ZERO)
            }
            (Queued(_) | Dialling | State::Up(_), Input::Ended(Moved)) => {
                self.queued(now, Duration::ZERO)
            }
            // Row 12.
            (_, Input::Ended(_)) => Idle,
            // Row 13.
            (state, _) => state,
        }
    }

    fn queued(&self, now: Time, head_start: Duration) -> State {
        let at = self.failures.retry_at().max(now) + head_start;
        State::Queued(Turn {
            at,
            yields: !head_start.is_zero(),
            is_retry: self.failures.count() > 0,
        })
    }

    /// The peer was heard, so it is no longer missed. If its heartbeats were overdue, an outage has
    /// just ended, so the connections that were lost until now no longer count as unstable.
    pub(super) fn peer_heard(&mut self, was_overdue: bool) {
        self.lost_at = None;
        if was_overdue {
            self.failures.outage_ended();
        }
    }

    /// Starts over without pauses, because the peer has restarted, left or fallen silent.
    pub(super) fn forget_failures(&mut self) {
        self.failures = Failures::default();
        self.probe_at = Time::ZERO;
    }

    pub(super) fn may_probe(&self, now: Time) -> bool {
        self.probe_at <= now
    }

    pub(super) fn pause_probes(&mut self, until: Time) {
        self.probe_at = until;
    }

    pub(super) fn state(&self) -> State {
        self.state
    }

    pub(super) fn failures(&self) -> &Failures {
        &self.failures
    }

    pub(super) fn lost_at(&self) -> Option<Time> {
        self.lost_at
    }

    /// Its entry in the queue of dials, if it waits there.
    pub(super) fn turn(&self) -> Option<Turn> {
        match self.state {
            State::Queued(turn) => Some(turn),
            State::Up(Up { recheck: Recheck::Queued(at), .. }) => {
                Some(Turn { at, yields: false, is_retry: true })
            }
            _ => None,
        }
    }

    /// Whether the connection was lost, and we are now giving the peer time to dial first.
    ///
    /// Meanwhile we answer each of its heartbeats with one of ours. A peer that is busy, or was
    /// frozen, notices the loss late, and only dials if it hears us after that.
    pub(super) fn awaits_reunion(&self) -> bool {
        self.has_ended && self.turn().is_some_and(|turn| turn.yields)
    }

    pub(super) fn is_idle(&self) -> bool {
        self.state == State::Idle
    }

    pub(super) fn is_up(&self) -> bool {
        self.up().is_some()
    }

    /// Whether it is up, and its end may never be reported.
    pub(super) fn is_unwatched(&self) -> bool {
        self.up().is_some_and(|up| !up.is_watched)
    }

    /// Whether it is up, and no heartbeat will trigger a recheck.
    pub(super) fn is_settled(&self) -> bool {
        self.up().is_some_and(|up| up.recheck == Recheck::Never)
    }

    /// What is wrong now, and since when. `heard_at` is the time of the peer's last heartbeat.
    pub(super) fn problem(&self, now: Time, heard_at: Time) -> Option<(Problem, Time)> {
        self.failures.problem(heard_at, self.up_for(now))
    }

    fn up(&self) -> Option<Up> {
        match self.state {
            State::Up(up) => Some(up),
            _ => None,
        }
    }

    fn up_for(&self, now: Time) -> Duration {
        self.up().map_or(Duration::ZERO, |up| now - up.since)
    }
}

impl Recheck {
    fn queue_if_due(self, now: Time) -> Self {
        match self {
            Self::After(at) if at <= now => Self::Queued(at),
            other => other,
        }
    }
}

#[cfg(test)]
mod tests;
