//! One peer: when and how it was heard, and whether to connect to it.

use std::{net::IpAddr, time::Duration};

use super::failures::Failures;
use crate::{
    Event, NodeName, Now, RecvMeta, Report, Time,
    alerts::LINES,
    backoff::Backoff,
    event::DisconnectReason,
    packet::addresses::Dialable,
    replay::Window,
    status::{HeartbeatForm, PeerState, PeerStatus},
};

/// Pauses between probes of a peer that can't be reached.
const PROBE: Backoff = Backoff::new(Duration::from_secs(60), Duration::from_secs(900));

/// A single failure is normal: the node is starting, or both nodes dial at the same time.
const FAILURES_TO_PROBE: u32 = 2;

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
    /// From `recheck_at` on, a heartbeat makes us ask whether it is still connected.
    Up {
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
    /// The source that is charged for this name until the peer is connected.
    pub(super) named_by: Option<IpAddr>,
    probe: Backoff,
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
            named_by: Some(source),
            probe: PROBE,
            logged: Logged::Nothing,
            lines: LINES,
        }
    }

    pub(super) fn is_up(&self) -> bool {
        matches!(self.state, State::Up { .. })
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
        let since = if let State::Up { since, .. } = self.state { since } else { now };
        match report {
            Report::Connected => {
                self.state = State::Up { since, recheck_at };
                self.failures.connected();
                self.log(Logged::Connected).then(|| Event::PeerConnected(node.clone()))
            }
            Report::Unreachable => {
                self.state = State::Idle { is_lost: false };
                self.failures.attempt_failed(now);
                // After a lost connection, one failure is normal: the node may have stopped.
                let is_expected = self.is_leaving()
                    || self.logged == Logged::Disconnected && self.failures.attempts() == 1;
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

    /// Whether it is time to find out why it doesn't stay connected.
    pub(super) fn wants_probe(&self, now: Time) -> bool {
        !self.is_up() && self.failures.count() >= FAILURES_TO_PROBE && self.probe.is_due(now)
    }

    pub(super) fn probed(&mut self, now: Time) {
        self.probe.failed(now);
    }

    /// The state as users see it.
    pub(super) fn public_state(&self, now: Time) -> PeerState {
        match self.state {
            State::Up { .. } if self.is_leaving() => PeerState::Leaving,
            _ if self.is_leaving() => PeerState::Left,
            State::Up { .. } => PeerState::Connected,
            State::Dialling => PeerState::Announced,
            _ if self.failures.attempts() > 0 || self.failures.is_flapping() => {
                let (remaining, failures) = (self.failures.retry_at - now, self.failures.count());
                PeerState::BackingOff { remaining, failures }
            }
            State::Queued { .. } => PeerState::Waiting,
            State::Idle { .. } => PeerState::Down,
        }
    }

    pub(super) fn status(
        &self,
        now: Now,
        node: &NodeName,
        interface: impl Fn(u32) -> Option<String>,
    ) -> PeerStatus {
        let window = Some(&self.window).filter(|_| self.form.is_signed());
        PeerStatus {
            node: node.clone(),
            state: self.public_state(now.time),
            source: self.path.map(|path| path.source),
            interface: self.path.and_then(|path| path.interface).and_then(interface),
            heard_ago: now.time - self.heard_at,
            form: self.form,
            secret_index: self.secret_index,
            loss: window.map(|window| window.loss),
            clock_off_ms: window.map(|window| window.clock_ahead(now)),
            is_unreachable: self.failures.attempts() > 0,
            shared_ago: self.window.shared_at.map(|at| now.time - at),
        }
    }
}
