//! One peer: when and how it was heard, and whether to connect to it.

use std::{net::IpAddr, time::Duration};

use super::{Link, failures::Failures};
use crate::{
    Event, NodeName, RecvMeta, Report, Time,
    alerts::LINES,
    backoff::Backoff,
    event::DisconnectReason,
    packet::addresses::Dialable,
    replay::Window,
    status::{HeartbeatForm, Problem},
};

/// The connection to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// Its next heartbeat queues it. It is lost if it wasn't heard since its connection ended.
    Idle {
        is_lost: bool,
    },
    /// It will be dialled at this time. At a first contact, the other side may have time to dial first.
    Queued {
        at: Time,
        yields_since: Option<Time>,
    },
    Dialling,
    /// From `recheck_at` on, a heartbeat makes us ask whether it is still connected. The end of a watched connection
    /// is reported.
    Up {
        is_watched: bool,
        since: Time,
        recheck_at: Option<Time>,
    },
}

impl State {
    /// The time under which the peer may be waiting among the dials.
    pub(super) fn turn(self) -> Option<Time> {
        match self {
            Self::Queued { at, .. } => Some(at),
            Self::Up { recheck_at, .. } => recheck_at,
            Self::Idle { .. } | Self::Dialling => None,
        }
    }
}

/// What the log last said about a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Logged {
    Nothing,
    Connected,
    Disconnected,
    Unreachable,
}

#[derive(Debug)]
pub(super) struct Peer {
    pub(super) state: State,
    pub(super) failures: Failures,
    /// The last heartbeat: when and how it came.
    pub(super) heard_at: Time,
    pub(super) form: HeartbeatForm,
    pub(super) secret_index: Option<usize>,
    pub(super) path: Option<RecvMeta>,
    pub(super) goodbye_at: Option<Time>,
    /// When it was last heard in the group or by broadcast, and not as the seed of its node.
    pub(super) in_group_at: Option<Time>,
    pub(super) dialable: Dialable,
    pub(super) window: Window,
    pub(super) link: Link,
    /// The source that is charged for this name until the peer is connected.
    pub(super) named_by: Option<IpAddr>,
    logged: Logged,
    lines: Backoff,
}

impl Peer {
    pub(super) fn new(now: Time, source: IpAddr) -> Self {
        Self {
            state: State::Idle { is_lost: false },
            failures: Failures::default(),
            heard_at: now,
            form: HeartbeatForm::Plain,
            secret_index: None,
            path: None,
            goodbye_at: None,
            in_group_at: None,
            dialable: Dialable::default(),
            window: Window::default(),
            link: Link::default(),
            named_by: Some(source),
            logged: Logged::Nothing,
            lines: LINES,
        }
    }

    pub(super) fn is_up(&self) -> bool {
        self.up_since().is_some()
    }

    fn up_since(&self) -> Option<Time> {
        if let State::Up { since, .. } = self.state { Some(since) } else { None }
    }

    pub(super) fn is_leaving(&self) -> bool {
        self.goodbye_at.is_some()
    }

    /// Its host, if it is connected, and has lately reached us only as one of its seeds.
    pub(super) fn caller(&self, now: Time, recent: Duration) -> Option<IpAddr> {
        let is_caller = self.is_up() && self.in_group_at.is_none_or(|at| now - at > recent);
        self.path
            .filter(|_| is_caller && now - self.heard_at <= recent)
            .map(|path| path.source.ip())
    }

    pub(super) fn is_idle(&self) -> bool {
        matches!(self.state, State::Idle { .. })
    }

    /// Whether its connection ended unexpectedly, so that both sides should hear each other soon.
    pub(super) fn is_missed(&self) -> bool {
        self.state == State::Idle { is_lost: true } && !self.failures.is_flapping()
    }

    /// Takes note of a connection that began, failed or ended. Returns what the log should say.
    pub(super) fn report(
        &mut self,
        now: Time,
        node: &NodeName,
        report: Report,
        recheck_at: Option<Time>,
    ) -> Option<Event> {
        let since = self.up_since().unwrap_or(now);
        match report {
            Report::Connected | Report::Watched => {
                let is_watched = report == Report::Watched || recheck_at.is_none();
                self.state = State::Up { is_watched, since, recheck_at };
                self.failures.connected();
                self.log(Logged::Connected).then(|| Event::PeerConnected(node.clone()))
            }
            Report::Unreachable => {
                self.state = State::Idle { is_lost: false };
                self.failures.attempt_failed(now);
                let is_expected = self.is_leaving() || self.failures.may_have_stopped();
                let may_log =
                    !is_expected && self.logged != Logged::Unreachable && self.lines.take(now);
                (may_log && self.log(Logged::Unreachable))
                    .then(|| Event::PeerUnreachable(node.clone()))
            }
            Report::Down | Report::TimedOut => {
                self.failures.connection_ended(now, now - since, report);
                let reason = match report {
                    Report::TimedOut => DisconnectReason::TimedOut,
                    _ => DisconnectReason::Closed,
                };
                self.disconnect(now, node, reason)
            }
        }
    }

    /// The connection has ended. Returns what the log should say.
    pub(super) fn disconnect(
        &mut self,
        now: Time,
        node: &NodeName,
        reason: DisconnectReason,
    ) -> Option<Event> {
        self.state = State::Idle { is_lost: true };
        let reason = if self.is_leaving() { DisconnectReason::Left } else { reason };
        let may_log = !self.failures.is_flapping() || self.lines.take(now);
        (may_log && self.log(Logged::Disconnected))
            .then(|| Event::PeerDisconnected { node: node.clone(), reason })
    }

    /// Returns whether this is news.
    fn log(&mut self, logged: Logged) -> bool {
        std::mem::replace(&mut self.logged, logged) != logged
    }

    /// What is wrong with the connection now, and since when.
    pub(super) fn connection_problem(&self, now: Time) -> Option<(Problem, Time)> {
        self.failures.problem(self.heard_at, now - self.up_since().unwrap_or(now))
    }
}
