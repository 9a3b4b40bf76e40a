//! What the engine and the node ask about peers.

use std::{ops::Range, time::Duration};

use super::Peers;
use crate::{
    model::{Loss, NodeName, PeerInfo, Silence, status::Place},
    packet::Heartbeat,
    protocol::replay::Window,
    util::Time,
};

impl Peers {
    pub(crate) fn connected(&self) -> usize {
        self.connected
    }

    /// Whether this node has any connection, even to a node that it hasn't heard.
    pub(crate) fn has_connections(&self) -> bool {
        self.connected > 0 || !self.connected_unheard.is_empty()
    }

    /// Peers heard lately.
    pub(crate) fn alive(&self) -> usize {
        self.alive
    }

    /// Whether unsigned heartbeats have brought all the names that they may.
    pub(crate) fn are_names_used_up(&self) -> bool {
        self.new_names.are_used_up()
    }

    /// When the next peer may be dialled.
    pub(crate) fn next_turn(&self) -> Option<Time> {
        self.dials.deadline()
    }

    /// When the last of the missed peers was lost.
    pub(crate) fn last_loss(&self) -> Option<Time> {
        self.table.values().filter_map(|peer| peer.connection().lost_at()).max()
    }

    /// The peers that may be connected, and for how long each wasn't heard. With a custom
    /// `list_nodes`, a connection is only reported when its attempt ends. That attempt may hang on
    /// the peer, or wait for one that does.
    pub(crate) fn roll(&self, now: Time) -> Vec<(NodeName, Duration)> {
        let connected = self.table.iter().filter(|(_, peer)| {
            let connection = peer.connection();
            connection.is_up() || (self.has_custom_connect() && !connection.is_idle())
        });
        connected.map(|(node, peer)| (node.clone(), peer.unheard_for(now))).collect()
    }

    /// The incarnations of the connected peers for which the time since their last heartbeat is in
    /// this range.
    pub(crate) fn incarnations_unheard_for(
        &self,
        now: Time,
        time: Range<Duration>,
    ) -> impl Iterator<Item = u64> {
        let connected = self.table.values().filter(|peer| peer.connection().is_up());
        let unheard = connected.filter(move |peer| time.contains(&peer.unheard_for(now)));
        unheard.filter_map(|peer| peer.incarnation())
    }

    /// Returns the stored name, which can be cloned without allocating, and the peer's replay
    /// window.
    pub(crate) fn get(&self, name: &str) -> Option<(&NodeName, &Window)> {
        self.table.get_key_value(name).map(|(node, peer)| (node, peer.window()))
    }

    /// How many of the peer's heartbeats were received and lost. `None` if the peer is unknown or
    /// doesn't sign.
    pub(crate) fn loss(&self, node: &NodeName) -> Option<Loss> {
        self.table.get(node)?.total_loss()
    }

    /// Whether this peer is connected, and hasn't said goodbye.
    pub(crate) fn is_expected(&self, node: &NodeName) -> bool {
        self.table.get(node).is_some_and(|peer| peer.is_expected())
    }

    pub(crate) fn is_up(&self, node: &NodeName) -> bool {
        self.table.get(node).is_some_and(|peer| peer.connection().is_up())
    }

    /// Whether a peer was lost without a goodbye, or is connected but overdue.
    pub(crate) fn misses_any(&self, now: Time, silence: Silence) -> bool {
        self.table.values().any(|peer| {
            let is_overdue = peer.is_expected() && peer.unheard_for(now) > silence.overdue;
            is_overdue || peer.connection().lost_at().is_some()
        })
    }

    /// What we know about the sender of a heartbeat that was just [noted](Self::note).
    pub(crate) fn info<'a>(
        &self,
        now: Time,
        heartbeat: &'a Heartbeat,
        silence: Silence,
    ) -> PeerInfo<'a> {
        let node = &heartbeat.node;
        match self.table.get(node) {
            Some(peer) => peer.info(now, heartbeat, silence),
            None => PeerInfo {
                node,
                is_expected: false,
                is_leaving: false,
                is_proven: false,
                is_in_group: false,
            },
        }
    }

    /// Where this peer can be dialled. `None` if it is unknown or silent.
    pub(crate) fn place(&self, now: Time, name: &str, silence: Silence) -> Option<Place> {
        let peer = self.table.get(name)?;
        (peer.unheard_for(now) <= silence.silent).then(|| peer.place())
    }
}
