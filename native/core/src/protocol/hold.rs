//! How long a node without connections holds back its dials, so that an older twin can speak up.
//!
//! A dial would push that twin out. A peer that connects to us ends the hold, because it wouldn't
//! dial our name if it were connected to a twin.

use std::time::Duration;

use super::HEAD_START;
use crate::util::Time;

/// Three heartbeats of a burst fit into this time, so the twin's answer may be late or lost.
const LONG_HOLD: Duration = Duration::from_millis(750);

#[derive(Default)]
pub(super) struct Hold {
    until: Time,
    /// Each name gets one long hold, and none once a peer has connected.
    is_long_hold_spent: bool,
}

impl Hold {
    /// A burst begins, and may reach a twin that hasn't heard us yet. Waits for its answer.
    pub(super) fn begin_short(&mut self, now: Time) {
        self.until = self.until.max(now + HEAD_START);
    }

    /// We have met an older node, which may be connected to our twin. Returns whether a hold
    /// begins.
    pub(super) fn begin_long(&mut self, now: Time) -> bool {
        if self.is_long_hold_spent {
            return false;
        }
        self.is_long_hold_spent = true;
        self.until = self.until.max(now + LONG_HOLD);
        true
    }

    /// A node has connected. If it isn't a known peer, it may just be a remote console, so a long
    /// hold can still follow.
    pub(super) fn end(&mut self, is_peer: bool) {
        self.until = Time::ZERO;
        self.is_long_hold_spent |= is_peer;
    }

    pub(super) fn until(&self) -> Time {
        self.until
    }
}
