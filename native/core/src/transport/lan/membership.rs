//! The membership in the group on one interface, and how it heals.
//!
//! A membership can be lost in two ways, and rejoining repairs both:
//!
//! - The system forgets it. Each heartbeat that a member sends to the group normally arrives back
//!   at its own socket, as an *echo*. So we notice that our echoes stop: we are *deaf*.
//! - A switch forgets it. Our echoes still arrive, but the other hosts fall silent.

use std::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use crate::{
    model::{
        Event, Fault, InterfaceAddress, JoinError, Network, NodeName, Sent, SystemError,
        status::MembershipStatus,
    },
    util::{Backoff, Time},
};

/// We are deaf once this many heartbeats in a row have had no echo.
pub(super) const MISSED_ECHOES: u32 = 3;

/// Pauses between attempts to heal a membership, until its symptom is gone.
const REJOIN: Backoff = Backoff::new(Duration::from_secs(10), Duration::from_secs(120));

/// Why a membership seems to be lost.
#[derive(Clone, Copy)]
pub(super) enum Symptom {
    /// Our heartbeats have no echo.
    Deaf,
    /// Connected peers aren't heard.
    PeersSilent,
}

pub(super) struct Membership {
    interface: InterfaceAddress,
    /// The bridge of which the interface is a port. It takes all packets that arrive at the port,
    /// so we join there too, but only to listen.
    bridge: Option<InterfaceAddress>,
    group: IpAddr,
    joined_at: Option<Time>,
    join_error: Option<JoinError>,
    send_error: Option<SystemError>,
    /// How many heartbeats we have sent since the last echo.
    missed_echoes: u32,
    is_deaf: bool,
    echoed_at: Option<Time>,
    /// When a node of another host was heard.
    heard_at: Option<Time>,
    /// A peer that was heard on this interface, preferably an *expected* one: one that is connected
    /// and hasn't said goodbye. As long as it is expected, its heartbeats should arrive, so silence
    /// here means a fault rather than an empty network.
    witness: Option<NodeName>,
    rejoin: Backoff,
}

impl Membership {
    pub(super) fn new(
        group: IpAddr,
        interface: InterfaceAddress,
        bridge: Option<InterfaceAddress>,
    ) -> Self {
        Self {
            interface,
            bridge,
            group,
            joined_at: None,
            join_error: None,
            send_error: None,
            missed_echoes: 0,
            is_deaf: false,
            echoed_at: None,
            heard_at: None,
            witness: None,
            rejoin: REJOIN,
        }
    }

    pub(super) fn interface(&self) -> &InterfaceAddress {
        &self.interface
    }

    pub(super) fn bridge(&self) -> Option<&InterfaceAddress> {
        self.bridge.as_ref()
    }

    /// The interface, and its bridge if it has one.
    fn listens_on(&self) -> impl Iterator<Item = &InterfaceAddress> {
        [&self.interface].into_iter().chain(&self.bridge)
    }

    pub(super) fn is_joined(&self) -> bool {
        self.joined_at.is_some()
    }

    pub(super) fn sends(&self) -> bool {
        self.is_joined() && self.send_error.is_none()
    }

    pub(super) fn works(&self) -> bool {
        self.sends() && !self.is_deaf
    }

    /// Whether a packet that arrived on the interface with this index may be due to this
    /// membership. If in doubt, it may: `index` is `None` if the packet's interface is unknown, and
    /// our own index is 0 if we let the system choose the interface.
    pub(super) fn may_receive_on(&self, index: Option<u32>) -> bool {
        let is_ours = |index| self.listens_on().any(|ours| ours.index == index);
        self.is_joined() && (self.interface.index == 0 || index.is_none_or(is_ours))
    }

    pub(super) fn hears_others(&self, now: Time, within: Duration) -> bool {
        self.heard_at.is_some_and(|at| now - at <= within)
    }

    /// Whether exactly one heartbeat, our last, has had no echo.
    pub(super) fn has_missed_one(&self) -> bool {
        self.missed_echoes == 1
    }

    /// Returns the error of the last join, if that failed because the system allows no more
    /// memberships.
    pub(super) fn limit_error(&self) -> Option<&SystemError> {
        if let Some(JoinError::Limit(error)) = &self.join_error { Some(error) } else { None }
    }

    /// Joins the group. Returns an event if the membership begins, or ends because the join failed.
    pub(super) fn join(&mut self, now: Time, network: &mut impl Network) -> Option<Event> {
        let was_joined = self.is_joined();
        let joined = network.join(self.group, &self.interface);
        self.join_error = joined.and_then(|()| self.join_bridge(network)).err();
        self.joined_at = self.join_error.is_none().then_some(now);
        match (was_joined, self.is_joined()) {
            (false, true) => Some(Event::GroupJoined(self.group, self.interface.clone())),
            (true, false) => Some(Event::GroupLeft(self.group, self.interface.clone())),
            _ => None,
        }
    }

    /// If that fails, the port is left again, so that no half of a membership remains.
    fn join_bridge(&self, network: &mut impl Network) -> Result<(), JoinError> {
        let Some(bridge) = &self.bridge else { return Ok(()) };
        network.join(self.group, bridge).inspect_err(|_| network.leave(self.group, &self.interface))
    }

    /// Leaves the group. Returns an event if we were a member.
    pub(super) fn leave(&mut self, network: &mut impl Network) -> Option<Event> {
        self.joined_at.take()?;
        self.listens_on().for_each(|interface| network.leave(self.group, interface));
        Some(Event::GroupLeft(self.group, self.interface.clone()))
    }

    pub(super) fn sent(&mut self, result: Sent) {
        if result.is_ok() {
            self.missed_echoes = self.missed_echoes.saturating_add(1);
        }
        self.send_error = result.err();
    }

    /// Notes an echo: our own heartbeat has arrived back on this interface.
    pub(super) fn echoed(&mut self, now: Time) {
        if self.is_deaf {
            self.rejoin = REJOIN;
        }
        self.missed_echoes = 0;
        self.is_deaf = false;
        self.echoed_at = Some(now);
    }

    /// Call this when packets were dropped unread, because our echoes may have been among them.
    pub(super) fn reset_missed_echoes(&mut self) {
        self.missed_echoes = 0;
    }

    /// A node of another host was heard.
    pub(super) fn heard(&mut self, now: Time, node: &NodeName, is_expected: bool) {
        self.heard_at = Some(now);
        // A firewall may let in the packets of other hosts, but not our own. Rejoining doesn't cure
        // that, so the pauses between rejoins should keep growing. While we are deaf, only an echo
        // resets them.
        if !self.is_deaf {
            self.rejoin = REJOIN;
        }
        if is_expected || self.witness.is_none() {
            self.witness = Some(node.clone());
        }
    }

    /// Returns a reason to rejoin now. `overrun_at` is when packets were last dropped unread.
    pub(super) fn symptom(
        &self,
        now: Time,
        overdue: Duration,
        overrun_at: Time,
        is_expected: impl Fn(&NodeName) -> bool,
    ) -> Option<Symptom> {
        let joined_at = self.joined_at?;
        if !self.rejoin.is_due(now) {
            return None;
        }
        // The echo of the last heartbeat may still be on its way, so that heartbeat doesn't count
        // as missed yet.
        if self.missed_echoes > MISSED_ECHOES {
            return Some(Symptom::Deaf);
        }
        // Silence only counts while we could have heard a peer: after the join, and after the last
        // dropped packet.
        let listening_since = joined_at.max(overrun_at);
        let silent_since = self.heard_at.map_or(listening_since, |at| at.max(listening_since));
        let is_silent =
            now - silent_since >= overdue && self.witness.as_ref().is_some_and(is_expected);
        is_silent.then_some(Symptom::PeersSilent)
    }

    /// Leaves and joins again. Returns an event if the second step failed.
    pub(super) fn rejoin(
        &mut self,
        now: Time,
        network: &mut impl Network,
        symptom: Symptom,
    ) -> Option<Event> {
        self.rejoin.failed(now);
        self.missed_echoes = 0;
        if let Symptom::Deaf = symptom {
            self.is_deaf = true;
        }
        self.listens_on().for_each(|interface| network.leave(self.group, interface));
        self.join(now, network)
    }

    /// Its faults, except for the limit of memberships, which concerns many interfaces at once.
    pub(super) fn faults(&self, target: SocketAddr) -> Vec<Fault> {
        let group = self.group;
        let interface = || self.interface.clone();
        let mut faults = Vec::new();
        if let Some(JoinError::Other(error)) = &self.join_error {
            faults.push(Fault::Join { group, interface: interface(), error: error.clone() });
        }
        if self.is_deaf {
            faults.push(Fault::Deaf { group, interface: interface() });
        }
        if let Some(error) = &self.send_error {
            faults.push(Fault::SendBy { target, interface: interface(), error: error.clone() });
        }
        faults
    }

    pub(super) fn status(&self, now: Time) -> MembershipStatus {
        let InterfaceAddress { name, index, address } = &self.interface;
        MembershipStatus {
            name: Some(name.clone()),
            index: Some(*index),
            address: Some(*address),
            is_joined: self.is_joined(),
            echoed_ago: self.echoed_at.map(|at| now - at),
            heard_ago: self.heard_at.map(|at| now - at),
            ..MembershipStatus::default()
        }
    }
}
