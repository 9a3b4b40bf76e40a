//! When nodes of the *stock strategy*, libcluster's `Cluster.Strategy.Gossip`, need copies of our
//! heartbeats.
//!
//! Today's stock strategy ignores a heartbeat with any byte after the term. So it gets a *stock
//! copy*, which only has the name. Copies double our packets, so we only send them while a stock
//! node may be listening.

use std::time::Duration;

use super::HEAD_START;
use crate::{
    model::{Authentication, Config},
    util::Time,
};

/// A stock node counts as gone if it wasn't heard for this long, which is six times the longest gap
/// between its heartbeats.
const GONE_AFTER: Duration = Duration::from_secs(30);

/// Nodes that run this library answer a burst of heartbeats within this time, even if they delay
/// the answer in order to dial us first.
const ANSWERED_WITHIN: Duration = HEAD_START.saturating_mul(2);

pub(super) struct Stock {
    is_welcome: bool,
    /// Whether the option `cluster` or `allow` keeps some nodes out. Any stock node that reads a
    /// copy dials us, so we then send no copies just because we are alone.
    is_selective: bool,
    /// Until then, a stock node counts as present.
    present_until: Time,
    /// When the answers to our last burst should have arrived. If we still have no peer then, no
    /// node that runs this library is listening.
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

    /// Called when we begin a burst of heartbeats. It may reach nodes of this library that don't
    /// know us yet, so we wait for their answers before we count as alone.
    pub(super) fn await_answers(&mut self, now: Time) {
        self.unanswered_from = now + ANSWERED_WITHIN;
    }

    /// Whether to send copies now. We do while we hear a stock node. But a stock node never answers
    /// a heartbeat, so a node that is alone also sends copies without having heard one.
    pub(super) fn needs_copies(&self, now: Time, is_alone: bool) -> bool {
        let may_be_unheard = is_alone && !self.is_selective && now >= self.unanswered_from;
        self.is_welcome && (now < self.present_until || may_be_unheard)
    }
}
