//! One peer: when and how it was heard, and whether to connect to it.

use std::{net::IpAddr, time::Duration};

use crate::{
    Event, NodeName, Now, RecvMeta, Report, Time,
    alerts::LINES,
    backoff::Backoff,
    replay::Window,
    status::{HeartbeatForm, PeerState, PeerStatus},
};

/// A connection that ends sooner counts as a failed attempt.
const STABLE: Duration = Duration::from_secs(30);

/// Pauses after failed attempts.
const RETRY: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(30));

/// Pauses between probes of a peer that can't be reached.
const PROBE: Backoff = Backoff::new(Duration::from_secs(60), Duration::from_secs(900));

/// A single failure is normal: the node is starting, or both nodes dial at the same time.
const FAILURES_TO_PROBE: u32 = 2;

#[derive(Debug)]
pub(super) struct Peer {
    pub(super) heard_at: Time,
    pub(super) form: HeartbeatForm,
    pub(super) secret_index: Option<usize>,
    pub(super) path: Option<RecvMeta>,
    pub(super) window: Window,
    pub(super) connected_since: Option<Time>,
    /// When to ask whether it is still connected.
    pub(super) refresh_at: Time,
    /// An attempt is in flight.
    pub(super) is_dialing: bool,
    /// When to dial; set by a heartbeat.
    pub(super) dial_at: Option<Time>,
    /// Since when the other side may dial first.
    pub(super) yields_since: Option<Time>,
    pub(super) retry: Backoff,
    probe: Backoff,
    pub(super) is_leaving: bool,
    /// It went down and wasn't heard since.
    pub(super) is_gone: bool,
    /// The source that is charged for this name until the peer is connected.
    pub(super) named_by: Option<IpAddr>,
    is_unreachable: bool,
    is_logged_unreachable: bool,
    lines: Backoff,
}

impl Peer {
    pub(super) fn new(now: Time, source: IpAddr) -> Self {
        Self {
            heard_at: now,
            form: HeartbeatForm::Plain,
            secret_index: None,
            path: None,
            window: Window::default(),
            connected_since: None,
            refresh_at: now,
            is_dialing: false,
            dial_at: None,
            yields_since: None,
            retry: RETRY,
            probe: PROBE,
            is_leaving: false,
            is_gone: false,
            named_by: Some(source),
            is_unreachable: false,
            is_logged_unreachable: false,
            lines: LINES,
        }
    }

    /// Whether it is neither connected nor being connected to.
    pub(super) fn is_idle(&self) -> bool {
        self.connected_since.is_none() && !self.is_dialing
    }

    /// Takes note of a connection that began, failed or ended. Returns what the log should say.
    pub(super) fn report(&mut self, now: Time, node: &NodeName, report: Report) -> Option<Event> {
        let since = self.connected_since.take();
        self.is_unreachable = report == Report::Unreachable;
        match report {
            Report::Connected => {
                self.connected_since = since.or(Some(now));
                self.is_gone = false;
                let was_unreachable = std::mem::take(&mut self.is_logged_unreachable);
                let is_news = since.is_none() && (was_unreachable || self.lines.take(now));
                is_news.then(|| Event::PeerConnected(node.clone()))
            }
            Report::Unreachable => {
                self.retry.failed(now);
                let is_news = !self.is_logged_unreachable && self.lines.take(now);
                self.is_logged_unreachable |= is_news;
                is_news.then(|| Event::PeerUnreachable(node.clone()))
            }
            Report::Down => {
                self.is_gone = since.is_some();
                if since.is_none_or(|since| now < since + STABLE) {
                    self.retry.failed(now);
                }
                None
            }
        }
    }

    /// Whether somebody should find out why it doesn't stay connected.
    pub(super) fn wants_probe(&self, now: Time) -> bool {
        let is_failing =
            self.connected_since.is_none() && self.retry.failures(now) >= FAILURES_TO_PROBE;
        is_failing && self.probe.is_due(now)
    }

    pub(super) fn probed(&mut self, now: Time) {
        self.probe.failed(now);
    }

    pub(super) fn state(&self, now: Time) -> PeerState {
        match self {
            _ if self.is_leaving && self.connected_since.is_some() => PeerState::Leaving,
            _ if self.is_leaving => PeerState::Left,
            _ if self.connected_since.is_some() => PeerState::Connected,
            _ if self.is_dialing => PeerState::Announced,
            _ if !self.retry.is_due(now) => PeerState::BackingOff {
                remaining: self.retry.next() - now,
                failures: self.retry.failures(now),
            },
            _ if self.dial_at.is_some() => PeerState::Waiting,
            _ => PeerState::Down,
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
            state: self.state(now.time),
            source: self.path.map(|path| path.source),
            interface: self.path.and_then(|path| path.interface).and_then(interface),
            heard_ago: now.time - self.heard_at,
            form: self.form,
            secret_index: self.secret_index,
            loss: window.map(|window| window.loss),
            clock_off_ms: window.map(|window| window.clock_ahead(now)),
            is_unreachable: self.is_unreachable,
            shared_ago: self.window.shared_at.map(|at| now.time - at),
        }
    }
}
