//! One peer: what its heartbeats have shown, and the state of the connection to it.

use std::net::IpAddr;

use super::{Heard, Link, failures::Failures};
use crate::{
    Event, NodeName, Now, RecvMeta, Report, Time,
    event::DisconnectReason,
    packet::{Claim, Heartbeat, fields},
    replay::{Verdict, Window},
    status::{HeartbeatForm, Problem},
};

/// The connection to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// Its next heartbeat queues it.
    Idle,
    /// It will be dialled at this time.
    Queued(Time),
    Dialling,
    Up {
        /// Whether the end of the connection will be reported.
        is_watched: bool,
        since: Time,
        /// From then on, a heartbeat makes us ask whether it is still connected.
        recheck_at: Option<Time>,
    },
}

impl State {
    /// The time under which the peer may be waiting among the dials.
    pub(super) fn turn(self) -> Option<Time> {
        match self {
            Self::Queued(at) => Some(at),
            Self::Up { recheck_at, .. } => recheck_at,
            Self::Idle | Self::Dialling => None,
        }
    }
}

#[derive(Debug)]
pub(super) struct Peer {
    pub(super) state: State,
    pub(super) failures: Failures,
    /// When its connection ended, unless it was heard since.
    pub(super) lost_at: Option<Time>,
    /// The last heartbeat: when and how it came.
    pub(super) heard_at: Time,
    pub(super) form: HeartbeatForm,
    pub(super) secret_index: Option<usize>,
    pub(super) path: Option<RecvMeta>,
    pub(super) goodbye_at: Option<Time>,
    pub(super) in_group_at: Option<Time>,
    /// Where its last heartbeat, with all copies, proves it to be.
    pub(super) addresses: Vec<IpAddr>,
    pub(super) window: Window,
    pub(super) link: Link,
    /// The source that is charged for this name until the peer is connected.
    pub(super) named_by: Option<IpAddr>,
}

impl Peer {
    pub(super) fn new(now: Time, source: IpAddr) -> Self {
        Self {
            state: State::Idle,
            failures: Failures::default(),
            lost_at: None,
            heard_at: now,
            form: HeartbeatForm::Plain,
            secret_index: None,
            path: None,
            goodbye_at: None,
            in_group_at: None,
            addresses: Vec::new(),
            window: Window::default(),
            link: Link::default(),
            named_by: Some(source),
        }
    }

    pub(super) fn is_up(&self) -> bool {
        matches!(self.state, State::Up { .. })
    }

    pub(super) fn is_idle(&self) -> bool {
        self.state == State::Idle
    }

    pub(super) fn is_leaving(&self) -> bool {
        self.goodbye_at.is_some()
    }

    /// Whether it is connected and should be heard.
    pub(super) fn is_expected(&self) -> bool {
        self.is_up() && !self.is_leaving()
    }

    /// Whether its connection ended unexpectedly, so that both sides should hear each other soon.
    pub(super) fn is_missed(&self) -> bool {
        self.lost_at.is_some() && !self.failures.is_flapping()
    }

    pub(super) fn needs_attempt(&self, now: Time) -> bool {
        !matches!(self.state, State::Up { recheck_at: None, .. })
            || self.connection_problem(now).is_some()
    }

    /// What is wrong with the connection now, and since when.
    pub(super) fn connection_problem(&self, now: Time) -> Option<(Problem, Time)> {
        self.failures.problem(self.heard_at, now - self.up_since(now))
    }

    pub(super) fn note(
        &mut self,
        now: Now,
        heartbeat: &Heartbeat,
        heard: &Heard<'_>,
        events: &mut Vec<Event>,
    ) {
        if heard.origin.is_in_group() {
            self.in_group_at = Some(now.time);
        }
        if heard.verdict.is_news() {
            (self.heard_at, self.lost_at, self.path) = (now.time, None, Some(heard.origin.meta));
            (self.form, self.secret_index) = (heard.form, heartbeat.secret_index);
        }
        match &heartbeat.claim {
            Some(claim) => self.note_signed(now, &heartbeat.node, claim, heard, events),
            None if !heard.is_unsigned_goodbye => self.goodbye_at = None,
            // Anyone can forge this goodbye, so it never prevents a first connection.
            None if self.is_up() => self.goodbye_at = Some(now.time),
            None => {}
        }
    }

    fn note_signed(
        &mut self,
        now: Now,
        node: &NodeName,
        claim: &Claim,
        heard: &Heard<'_>,
        events: &mut Vec<Event>,
    ) {
        if let Some(arrival) = self.window.note(now, node, claim, heard.verdict, events) {
            events.extend(self.link.note(now, node, claim, arrival));
        }
        if heard.verdict == Verdict::New {
            self.goodbye_at = claim.is_leaving.then_some(now.time);
            self.addresses.retain(|known| fields::lists(heard.listed, *known));
        }
        if self.window.is_latest(claim) {
            fields::add_proven(&mut self.addresses, heard.listed, heard.origin.meta.source.ip());
        }
    }

    /// Takes note of a connection that began, failed or ended. Returns the event, unless it was to be expected.
    pub(super) fn report(
        &mut self,
        now: Time,
        node: &NodeName,
        report: Report,
        recheck_at: Option<Time>,
    ) -> Option<Event> {
        let reason = match report {
            Report::Connected | Report::Watched => {
                let (was_up, since) = (self.is_up(), self.up_since(now));
                let is_watched = report == Report::Watched || recheck_at.is_none();
                (self.state, self.lost_at) = (State::Up { is_watched, since, recheck_at }, None);
                self.failures.connected(now);
                return (!was_up).then(|| Event::PeerConnected(node.clone()));
            }
            Report::Unreachable => {
                (self.state, self.lost_at) = (State::Idle, None);
                self.failures.attempt_failed(now);
                let is_expected = self.is_leaving() || self.failures.may_have_stopped();
                return (!is_expected).then(|| Event::PeerUnreachable(node.clone()));
            }
            Report::Down => DisconnectReason::Closed,
            Report::TimedOut => DisconnectReason::TimedOut,
        };
        self.failures.connection_ended(now, now - self.up_since(now), reason);
        Some(self.disconnect(now, node, reason))
    }

    pub(super) fn disconnect(
        &mut self,
        now: Time,
        node: &NodeName,
        reason: DisconnectReason,
    ) -> Event {
        (self.state, self.lost_at) = (State::Idle, Some(now));
        let reason = if self.is_leaving() { DisconnectReason::Left } else { reason };
        Event::PeerDisconnected { node: node.clone(), reason }
    }

    /// When its connection began; `now` if it has none.
    fn up_since(&self, now: Time) -> Time {
        if let State::Up { since, .. } = self.state { since } else { now }
    }
}
