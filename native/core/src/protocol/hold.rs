//! A node without connections holds back its dials for a moment, so that an older *twin* (another
//! node with the same name) has time to answer its heartbeats.
//!
//! Erlang keeps one connection for each name, so our dial would replace the twin's connection to
//! that peer. The hold ends when a peer connects to us, because the peer wouldn't dial our name if
//! it were connected to a twin.

use std::time::Duration;

use super::HEAD_START;
use crate::util::Time;

/// Three heartbeats of a burst fit into this time. The twin can answer each of them, so the hold
/// still works if an answer is late or lost.
const LONG_HOLD: Duration = Duration::from_millis(750);

#[derive(Default)]
pub(super) struct Hold {
    until: Time,
    /// Whether the long hold is used up. A node gets one each time that it is named, and none once
    /// a peer has connected.
    is_long_hold_spent: bool,
}

impl Hold {
    /// Called when we begin a burst of heartbeats, which may reach a twin that hasn't heard us yet.
    /// Holds our dials for the time that its answer takes.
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

    /// Ends the hold, because a node has connected. If that node isn't a known peer, it may just be
    /// a remote console, so a long hold can still follow.
    pub(super) fn end(&mut self, is_peer: bool) {
        self.until = Time::ZERO;
        self.is_long_hold_spent |= is_peer;
    }

    pub(super) fn until(&self) -> Time {
        self.until
    }
}
