//! A peer as users see it.

use super::Peer;
use crate::{
    model::{
        Loss, NodeName, Silence,
        status::{PeerState, PeerStatus, Problem},
    },
    protocol::peers::connection::State,
    util::Time,
};

impl Peer {
    /// Whether the peer counts as heard: its last heartbeat is recent enough, and its connection
    /// wasn't lost since. So a node that was killed stops counting as soon as its connection ends.
    pub(crate) fn is_heard(&self, now: Time, silence: Silence) -> bool {
        self.unheard_for(now) <= silence.silent && self.connection.lost_at().is_none()
    }

    /// The index of the secret that signed its last heartbeat.
    pub(crate) fn signs_with(&self) -> Option<usize> {
        self.secret_index.filter(|_| self.form.is_signed())
    }

    /// Its loss since it was first heard; `None` if it doesn't sign.
    pub(crate) fn total_loss(&self) -> Option<Loss> {
        self.form.is_signed().then(|| self.link.total())
    }

    /// Its problems, each with the time when it began. Only problems of the connection record that;
    /// the others have `now`.
    pub(crate) fn problems(&self, now: Time, silence: Silence) -> Vec<(Problem, Time)> {
        if now - self.heard_at > silence.silent {
            return vec![(Problem::Silent, now)];
        }
        // Only signed heartbeats say anything about the link.
        if !self.form.is_signed() {
            return self.reported_problem(now).into_iter().collect();
        }
        let mut problems = Vec::new();
        if self.overlap.is_problem(now, silence) {
            problems.push((Problem::NameShared, now));
        }
        if self.link.has_wrong_clock() {
            problems.push((Problem::Clock, now));
        }
        if self.link.is_lossy(now, silence.silent) {
            problems.push((Problem::Lossy, now));
        }
        problems.extend(self.reported_problem(now));
        problems
    }

    /// The problem of the peer's connection, as the status shows it. If its connections keep
    /// ending, that is also reported while one of them is up.
    fn reported_problem(&self, now: Time) -> Option<(Problem, Time)> {
        let unstable_since = self.connection.failures().unstable_since(now);
        self.connection_problem(now).or(unstable_since.map(|since| (Problem::Unstable, since)))
    }

    pub(crate) fn public_state(&self, now: Time) -> PeerState {
        let failures = self.connection.failures();
        match self.connection.state() {
            State::Up(_) if self.is_leaving() => PeerState::Leaving,
            _ if self.is_leaving() => PeerState::Left,
            State::Up(_) => PeerState::Connected,
            State::Dialling => PeerState::Announced,
            _ if failures.is_unreachable() || failures.is_flapping() => PeerState::BackingOff {
                remaining: failures.retry_at() - now,
                failures: failures.count(),
            },
            State::Queued(_) => PeerState::Waiting,
            State::Idle => PeerState::Down,
        }
    }

    pub(crate) fn status(
        &self,
        now: Time,
        node: &NodeName,
        interface: impl Fn(u32) -> Option<String>,
    ) -> PeerStatus {
        let link = self.form.is_signed().then_some(&self.link);
        PeerStatus {
            node: node.clone(),
            state: self.public_state(now),
            source: self.path.map(|path| path.source),
            interface: self.path.and_then(|path| path.interface).and_then(interface),
            heard_ago: now - self.heard_at,
            was_in_group: self.in_group_at.is_some(),
            form: self.form,
            secret_index: self.secret_index,
            loss: link.map(|link| link.loss()),
            total: link.map(|link| link.total()),
            clock_off_ms: link.map(|link| link.off_ms()),
            is_unreachable: self.connection.failures().is_unreachable(),
            shared_ago: self.overlap.seen_ago(now),
            lost_ago: self.connection.lost_at().map(|at| now - at),
        }
    }
}
