//! The table of peers.

mod failures;
mod link;
mod peer;
mod status;

use std::{collections::BTreeMap, net::IpAddr, time::Duration};

pub(crate) use self::link::Link;
pub use self::link::Loss;
use self::{
    failures::Failures,
    peer::{Peer, State},
};
use crate::{
    Event, NodeName, Now, RecvMeta, Refusal, Time,
    budget::{NewNames, PROBE_INTERVAL, PROBES},
    dials::Dials,
    event::DisconnectReason,
    pace,
    packet::{Claim, addresses::Dialable},
    replay::{Verdict, Window},
    status::HeartbeatForm,
    token_bucket::TokenBucket,
};

/// At a first contact, one side dials at once. The other side waits this long for each known node, within these bounds.
const DIAL_DELAY_PER_NODE: Duration = Duration::from_millis(50);
const SHORTEST_DIAL_DELAY: Duration = Duration::from_millis(500);
const LONGEST_DIAL_DELAY: Duration = Duration::from_secs(5);

/// We dial a peer that returns this long before we answer it, which would make it dial too.
const HEAD_START: Duration = Duration::from_millis(50);

/// A peer silent for this many heartbeat intervals may have restarted.
const SILENT_GAPS: u32 = 4;

/// A peer heard in this time isn't forgotten. Otherwise a flood of forged names could make us forget who signs.
const REMEMBERED: Duration = Duration::from_secs(120);

/// Peers are kept for this long, and count for the readiness: a node may be switched off for a night.
const DAY: Duration = Duration::from_secs(86_400);

/// The outcome of a connection attempt, or the end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Report {
    /// The peer is connected, whichever side dialled.
    Connected,
    /// Like `Connected`, and the end of this connection will be reported even with the user's own functions.
    Watched,
    Unreachable,
    Down,
    /// Like `Down`, because the ticks of the connection timed out.
    TimedOut,
}

#[derive(Debug)]
pub(crate) struct Peers {
    table: BTreeMap<NodeName, Peer>,
    capacity: usize,
    refresh_interval: Option<Duration>,
    new_names: NewNames,
    dials: Dials,
    probes: TokenBucket,
    connected: usize,
    /// Peers heard lately, as last counted, and newcomers since.
    alive: usize,
}

/// A heartbeat, as the peers see it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Heard<'a> {
    pub(crate) node: &'a NodeName,
    /// It isn't in the table yet.
    pub(crate) is_new: bool,
    pub(crate) source: IpAddr,
    /// Our own name, if we have one.
    pub(crate) by: Option<&'a NodeName>,
    /// It is new and echoes us, so it waits for us.
    pub(crate) echoes_us: bool,
    pub(crate) may_connect: bool,
    pub(crate) longest_gap: Duration,
    /// It is the first one that we hear of an incarnation.
    pub(crate) has_restarted: bool,
    /// `None` if the heartbeat may be a recording.
    pub(crate) is_leaving: Option<bool>,
    /// `None` unless it proves where it came from.
    pub(crate) dialable: Option<Dialable>,
    pub(crate) form: HeartbeatForm,
    pub(crate) secret_index: Option<usize>,
}

impl Peers {
    pub(crate) fn new(capacity: usize, refresh_interval: Option<Duration>) -> Self {
        Self {
            table: BTreeMap::new(),
            capacity,
            refresh_interval,
            new_names: NewNames::new(capacity),
            dials: Dials::default(),
            probes: TokenBucket::new(PROBES.into(), PROBE_INTERVAL / PROBES.into()),
            connected: 0,
            alive: 0,
        }
    }

    pub(crate) fn connected(&self) -> usize {
        self.connected
    }

    /// Peers heard lately.
    pub(crate) fn alive(&self) -> usize {
        self.alive
    }

    /// Ends what only heartbeats keep true, for the peers that have fallen silent. Counts the peers again.
    pub(crate) fn expire(&mut self, now: Time, longest_gap: Duration, events: &mut Vec<Event>) {
        let silence = pace::recent(longest_gap);
        (self.alive, self.connected) = (0, 0);
        self.table.retain(|node, peer| {
            let ago = now - peer.heard_at;
            if ago > silence {
                peer.failures = Failures::default();
                peer.dialable = Dialable::default();
                // With the user's own functions, no report may ever come.
                if matches!(peer.state, State::Up { is_watched: false, .. }) {
                    self.dials.cancel(peer.state.turn(), node);
                    events.extend(peer.disconnect(now, node, DisconnectReason::Silent));
                }
            }
            if !peer.is_up() {
                peer.goodbye_at.take_if(|at| now - *at > silence);
            }
            self.alive += usize::from(ago <= 2 * longest_gap);
            self.connected += usize::from(peer.is_up());
            ago <= DAY || !peer.is_idle()
        });
    }

    /// Returns the name without allocating, and which of its heartbeats came.
    pub(crate) fn get(&self, name: &str) -> Option<(&NodeName, &Window)> {
        self.table.get_key_value(name).map(|(node, peer)| (node, &peer.window))
    }

    /// Remembers a signed heartbeat, and reports what is odd about it.
    pub(crate) fn note(
        &mut self,
        now: Now,
        node: &NodeName,
        claim: &Claim,
        verdict: Verdict,
        events: &mut Vec<Event>,
    ) {
        if let Some(peer) = self.table.get_mut(node)
            && let Some(arrival) = peer.window.note(now, node, claim, verdict, events)
        {
            events.extend(peer.link.note(now, node, claim, arrival));
        }
    }

    /// `None` if the peer doesn't sign.
    pub(crate) fn loss(&self, node: &NodeName) -> Option<Loss> {
        let peer = self.table.get(node).filter(|peer| peer.form.is_signed())?;
        Some(peer.link.total)
    }

    /// Whether this peer is connected and should be heard.
    pub(crate) fn is_expected(&self, node: &NodeName) -> bool {
        self.table.get(node).is_some_and(|peer| peer.is_up() && !peer.is_leaving())
    }

    pub(crate) fn is_up(&self, node: &NodeName) -> bool {
        self.table.get(node).is_some_and(Peer::is_up)
    }

    /// Takes note of an accepted heartbeat. Returns when its node should hear from us, if early.
    pub(crate) fn hear(
        &mut self,
        now: Time,
        heard: Heard<'_>,
        events: &mut Vec<Event>,
    ) -> Result<Option<Time>, Refusal> {
        if heard.is_new
            && let Err(refusal) = self.insert(now, heard, events)
        {
            // If we don't connect, a name too many costs nothing.
            return if heard.may_connect { Err(refusal) } else { Ok(None) };
        }
        let Some(peer) = self.table.get_mut(heard.node) else { return Ok(None) };
        let was_silent = peer.heard_at + heard.longest_gap * SILENT_GAPS <= now;
        (peer.heard_at, peer.form, peer.secret_index) = (now, heard.form, heard.secret_index);
        if let Some(dialable) = heard.dialable {
            peer.dialable = dialable;
        }
        if let Some(is_leaving) = heard.is_leaving {
            peer.goodbye_at = is_leaving.then_some(now);
        }
        if heard.has_restarted || peer.is_leaving() {
            peer.failures = Failures::default();
            if let State::Queued { at, .. } = peer.state {
                self.dials.cancel(Some(at), heard.node);
                peer.state = State::Idle { is_lost: false };
            }
        }
        if peer.is_leaving() || !heard.may_connect {
            return Ok(None);
        }
        let is_newcomer = heard.is_new || was_silent || peer.is_missed();
        self.alive += usize::from(is_newcomer);
        match peer.state {
            State::Idle { .. } => {
                let yields = heard.is_new
                    && !heard.echoes_us
                    && self.refresh_interval.is_none()
                    && heard.by.is_some_and(|by| !dials_first(by, heard.node));
                let at = if yields {
                    now + SHORTEST_DIAL_DELAY
                } else {
                    peer.failures.retry_at.max(now)
                };
                peer.state = State::Queued { at, yields_since: yields.then_some(now) };
                self.dials.add(at, heard.node.clone(), heard.source, peer.failures.count() > 0);
            }
            State::Up { recheck_at: Some(at), .. } if at <= now => {
                self.dials.add(at, heard.node.clone(), heard.source, false);
            }
            _ => {}
        }
        if peer.connection_problem(now).is_some()
            && peer.failures.probe_at <= now
            && self.probes.take(now)
        {
            peer.failures.probe_at = now + PROBE_INTERVAL;
            events.push(Event::ProbeDue(heard.node.clone()));
        }
        let answer_at = if heard.is_new || peer.is_up() { now } else { now + HEAD_START };
        Ok((is_newcomer || heard.has_restarted).then_some(answer_at))
    }

    /// Returns the next peer to connect to now. Each must be [reported](Self::report) on.
    pub(crate) fn next_announcement(&mut self, now: Time) -> Option<NodeName> {
        let delay = DIAL_DELAY_PER_NODE.saturating_mul(self.alive.try_into().unwrap_or(u32::MAX));
        let delay = delay.clamp(SHORTEST_DIAL_DELAY, LONGEST_DIAL_DELAY);
        while let Some((node, host)) = self.dials.next(now) {
            let Some(peer) = self.table.get_mut(&node) else { continue };
            match &mut peer.state {
                // More nodes were heard since it began to wait.
                State::Queued { at, yields_since: Some(since) } if *since + delay > now => {
                    *at = *since + delay;
                    self.dials.add(*at, node, host, false);
                    continue;
                }
                State::Up { recheck_at, .. } => *recheck_at = None,
                state => *state = State::Dialling,
            }
            self.dials.began(now, node.clone(), host);
            return Some(node);
        }
        None
    }

    pub(crate) fn next_turn(&self) -> Option<Time> {
        self.dials.deadline()
    }

    /// Takes note of a connection that began, failed or ended. Returns whether a stable one was lost.
    pub(crate) fn report(
        &mut self,
        now: Time,
        node: &NodeName,
        report: Report,
        events: &mut Vec<Event>,
    ) -> bool {
        self.dials.ended(node);
        let Some(peer) = self.table.get_mut(node) else { return false };
        if peer.is_idle() && matches!(report, Report::Down | Report::TimedOut) {
            return false;
        }
        self.dials.cancel(peer.state.turn(), node);
        self.connected -= usize::from(peer.is_up());
        let recheck_at = self.refresh_interval.map(|interval| now + interval);
        let was_away = !peer.is_up() && !peer.failures.is_held_down();
        events.extend(peer.report(now, node, report, recheck_at));
        if !peer.is_up() {
            // It is queued without a heartbeat, so that the end of the fault can advance it.
            if let Some(path) = peer.path
                && peer.failures.is_held_down()
                && !peer.is_leaving()
            {
                let at = peer.failures.retry_at;
                peer.state = State::Queued { at, yields_since: None };
                self.dials.add(at, node.clone(), path.source.ip(), true);
            }
            return peer.is_missed() && !peer.is_leaving();
        }
        self.connected += 1;
        if let Some(source) = peer.named_by.take() {
            self.new_names.give_back(source);
        }
        // A fault may be over, and may have been what made others wait. `global` connects the rest of them.
        if was_away
            && let Some(next) = self.dials.advance_retry(now)
            && let Some(next) = self.table.get_mut(&next)
        {
            next.state = State::Queued { at: now, yields_since: None };
        }
        false
    }

    /// Notes how a heartbeat came.
    pub(crate) fn note_path(
        &mut self,
        now: Time,
        node: &NodeName,
        path: &RecvMeta,
        is_to_seed: bool,
    ) {
        let Some(peer) = self.table.get_mut(node) else { return };
        if peer.heard_at == now {
            peer.path = Some(*path);
        }
        if !is_to_seed {
            peer.in_group_at = Some(now);
        }
    }

    /// The hosts of the connected peers that only reach us as one of their seeds.
    pub(crate) fn callers(&self, now: Time, recent: Duration) -> impl Iterator<Item = IpAddr> {
        self.table.values().filter_map(move |peer| peer.caller(now, recent))
    }

    /// Whether this peer was heard, but never in the group.
    pub(crate) fn is_outside_group(&self, node: &NodeName) -> bool {
        self.table.get(node).is_some_and(|peer| peer.in_group_at.is_none())
    }

    pub(crate) fn dialable(&self, name: &str) -> Option<Dialable> {
        self.table.get(name).map(|peer| peer.dialable)
    }

    /// Inserts a new name. If the table is full, it replaces the peer that was silent longest.
    fn insert(
        &mut self,
        now: Time,
        heard: Heard<'_>,
        events: &mut Vec<Event>,
    ) -> Result<(), Refusal> {
        if !self.new_names.take(now, heard.source) {
            return Err(Refusal::OverLimit);
        }
        if self.table.len() >= self.capacity {
            let oldest = self.longest_silent(now).or_else(|| {
                self.expire(now, heard.longest_gap, events);
                self.longest_silent(now)
            });
            match oldest {
                Some(oldest) => drop(self.table.remove(&oldest)),
                None if self.table.len() < self.capacity => {}
                None => return Err(Refusal::OverLimit),
            }
        }
        self.table.insert(heard.node.clone(), Peer::new(now, heard.source));
        Ok(())
    }

    fn longest_silent(&self, now: Time) -> Option<NodeName> {
        let idle = self.table.iter().filter(|(_, peer)| peer.is_idle());
        let (node, peer) = idle.min_by_key(|(_, peer)| peer.heard_at)?;
        (peer.heard_at + REMEMBERED <= now).then(|| node.clone())
    }
}

/// Decides which of two nodes dials first, so that each node does for about half of its peers.
fn dials_first(one: &NodeName, other: &NodeName) -> bool {
    let is_odd = |node: &NodeName| node.as_str().bytes().fold(0, |sum, byte| sum ^ byte) & 1 == 1;
    (one.as_str() < other.as_str()) == (is_odd(one) == is_odd(other))
}
