//! Heartbeats to a broadcast address, which needs no membership.

use std::time::Duration;

use super::membership::UNRETURNED;
use crate::{
    model::{Sent, SystemError},
    util::Time,
};

#[derive(Default)]
pub(super) struct Broadcast {
    pub(super) send_error: Option<SystemError>,
    /// Our heartbeats since the last one that returned.
    pub(super) unreturned: u32,
    /// When another node was heard.
    pub(super) heard_at: Option<Time>,
    pub(super) is_deaf: bool,
}

impl Broadcast {
    pub(super) fn sent(&mut self, result: Sent) {
        if result.is_ok() {
            self.unreturned = self.unreturned.saturating_add(1);
        }
        self.send_error = result.err();
    }

    /// If others are heard, the target may be another host or network on purpose.
    pub(super) fn check(&mut self, now: Time, overdue: Duration) {
        self.is_deaf =
            self.unreturned > UNRETURNED && self.heard_at.is_none_or(|at| now - at > overdue);
    }
}
