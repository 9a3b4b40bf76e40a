//! Heartbeats to a broadcast address, which needs no membership.

use std::{net::SocketAddr, time::Duration};

use super::{interfaces::any_interface, membership::MISSED_ECHOES, scan::Scan};
use crate::{
    model::{Fault, Sent, SystemError},
    util::Time,
};

pub(super) struct Broadcast {
    target: SocketAddr,
    send_error: Option<SystemError>,
    /// How many heartbeats we have sent since the last *echo*, which is one of our own heartbeats
    /// arriving back at our socket.
    missed_echoes: u32,
    /// When another node was heard.
    heard_at: Option<Time>,
    is_deaf: bool,
}

impl Broadcast {
    pub(super) fn new(target: SocketAddr) -> Self {
        Self { target, send_error: None, missed_echoes: 0, heard_at: None, is_deaf: false }
    }

    pub(super) fn sent(&mut self, result: Sent) {
        if result.is_ok() {
            self.missed_echoes = self.missed_echoes.saturating_add(1);
        }
        self.send_error = result.err();
    }

    /// Call this when an echo has arrived, or may have been dropped unread.
    pub(super) fn reset_missed_echoes(&mut self) {
        self.missed_echoes = 0;
    }

    /// Another node was heard.
    pub(super) fn heard(&mut self, now: Time) {
        self.heard_at = Some(now);
    }

    /// Decides whether we are *deaf*: our heartbeats have no echo, and no other node is heard
    /// either. Missing echoes aren't enough, because the user may have chosen the broadcast address
    /// of another network, and packets to that never arrive back here.
    pub(super) fn check_hearing(&mut self, now: Time, overdue: Duration) {
        let hears_others = self.heard_at.is_some_and(|at| now - at <= overdue);
        self.is_deaf = self.missed_echoes > MISSED_ECHOES && !hears_others;
    }

    pub(super) fn faults(&self, scan: &Scan) -> Vec<Fault> {
        let mut faults = Vec::new();
        if let Some(error) = &self.send_error {
            faults.push(Fault::SendTo { target: self.target, error: error.clone() });
        }
        if self.is_deaf {
            let group = self.target.ip();
            let interface = scan.routed_interface().cloned().unwrap_or(any_interface(group));
            faults.push(Fault::Deaf { group, interface });
        }
        faults
    }
}
