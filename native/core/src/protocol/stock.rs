//! When nodes of the stock strategy need copies of our heartbeats.
//!
//! Today's stock strategy ignores a heartbeat with any byte after the term. So it gets a *stock
//! copy*, which only has the name. Copies double our packets, and our own releases before 0.4.0
//! mistake them for a stock node's heartbeats. So we only send them while a stock node may be
//! listening.

use std::time::Duration;

use super::HEAD_START;
use crate::{
    model::{Authentication, Config},
    util::Time,
};

/// A stock node that wasn't heard for this long is gone. That is six of its longest gaps.
const GONE_AFTER: Duration = Duration::from_secs(30);

/// Nodes of ours answer a burst within this time, although they dial first.
const ANSWERED_WITHIN: Duration = HEAD_START.saturating_mul(2);

pub(super) struct Stock {
    is_welcome: bool,
    /// A label or `allow` keeps some nodes out, which a copy would invite.
    is_selective: bool,
    /// Until then, a stock node counts as present.
    present_until: Time,
    /// From then on, having no peer means that no node of ours is listening.
    unanswered_from: Time,
}

impl Stock {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            is_welcome: config.authentication == Authentication::Compatible,
            is_selective: config.cluster.is_some() || !config.allow.is_empty(),
            present_until: Time::ZERO,
            unanswered_from: Time::ZERO,
        }
    }

    /// A heartbeat came that may be a stock node's. Returns whether that starts the copies.
    pub(super) fn heard(&mut self, now: Time) -> bool {
        let was_absent = now >= self.present_until;
        self.present_until = now + GONE_AFTER;
        self.is_welcome && was_absent
    }

    /// A burst begins, and may reach nodes of ours that don't know us yet.
    pub(super) fn await_answers(&mut self, now: Time) {
        self.unanswered_from = now + ANSWERED_WITHIN;
    }

    /// A stock node never answers, so a node that is alone sends copies without having heard one.
    pub(super) fn needs_copies(&self, now: Time, is_alone: bool) -> bool {
        let may_be_unheard = is_alone && !self.is_selective && now >= self.unanswered_from;
        self.is_welcome && (now < self.present_until || may_be_unheard)
    }
}
