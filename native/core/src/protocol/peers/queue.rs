//! The peers that wait for a connection attempt, in the order in which they get it.
//!
//! Among the peers whose turn has come, first attempts go first, followed by the peers that had
//! time to dial us. In both groups the newest go first, so that a new peer doesn't wait for a
//! backlog of dead hosts. Retries go last, the oldest first. They include the rechecks of connected
//! peers that a custom `connect` or `list_nodes` needs.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use super::connection::Turn;
use crate::{model::NodeName, util::Time};

/// Where a peer's heartbeats come from.
pub(super) type Host = Option<IpAddr>;

/// A peer, with the time at which to dial it.
type Slot = (Time, NodeName);

/// The lowest goes first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    FirstAttempt(Reverse<Slot>),
    Yielded(Reverse<Slot>),
    Retry(Slot),
}

impl Rank {
    fn new(node: &NodeName, turn: Turn) -> Self {
        let slot = (turn.at, node.clone());
        match turn {
            Turn { yields: true, .. } => Self::Yielded(Reverse(slot)),
            Turn { is_retry: true, .. } => Self::Retry(slot),
            Turn { .. } => Self::FirstAttempt(Reverse(slot)),
        }
    }

    fn slot(&self) -> &Slot {
        match self {
            Self::FirstAttempt(Reverse(slot))
            | Self::Yielded(Reverse(slot))
            | Self::Retry(slot) => slot,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Queue {
    all: BTreeMap<Slot, Host>,
    retries: BTreeSet<Slot>,
    /// The peers whose turn hadn't come at the last call of [`next`](Self::next).
    early: BTreeMap<Slot, (Rank, Host)>,
    /// The other peers of each host.
    due: BTreeMap<Host, BTreeSet<Rank>>,
    /// The first of those of each host, so that a search can skip a busy host in one step.
    heads: BTreeMap<Rank, Host>,
}

impl Queue {
    pub(super) fn insert(&mut self, node: &NodeName, host: Host, turn: Turn) {
        let rank = Rank::new(node, turn);
        if let Rank::Retry(slot) = &rank {
            self.retries.insert(slot.clone());
        }
        self.all.insert(rank.slot().clone(), host);
        self.early.insert(rank.slot().clone(), (rank, host));
    }

    pub(super) fn remove(&mut self, node: &NodeName, turn: Turn) {
        let rank = Rank::new(node, turn);
        let Some(host) = self.all.remove(rank.slot()) else { return };
        self.retries.remove(rank.slot());
        if self.early.remove(rank.slot()).is_none() {
            self.change_due(host, |due| due.remove(&rank));
        }
    }

    /// When the first turn comes, or has come.
    pub(super) fn first_turn(&self) -> Option<Time> {
        self.all.keys().next().map(|(at, _)| *at)
    }

    /// The peer whose retry comes first.
    pub(super) fn next_retry(&self) -> Option<NodeName> {
        self.retries.first().map(|(_, node)| node.clone())
    }

    /// The first peer whose turn has come, among those whose host has the least `load`. This only
    /// looks past hosts that have a load.
    pub(super) fn next(
        &mut self,
        now: Time,
        load: &BTreeMap<Host, usize>,
    ) -> Option<(NodeName, Host)> {
        while let Some(entry) = self.early.first_entry().filter(|entry| entry.key().0 <= now) {
            let (rank, host) = entry.remove();
            self.change_due(host, |due| due.insert(rank));
        }
        let (rank, host) =
            self.heads.iter().take(load.len() + 1).min_by_key(|(_, host)| load.get(host))?;
        Some((rank.slot().1.clone(), *host))
    }

    fn change_due(&mut self, host: Host, change: impl FnOnce(&mut BTreeSet<Rank>) -> bool) {
        let due = self.due.entry(host).or_default();
        if let Some(head) = due.first() {
            self.heads.remove(head);
        }
        change(due);
        if let Some(head) = due.first() {
            self.heads.insert(head.clone(), host);
        } else {
            self.due.remove(&host);
        }
    }
}
