//! The membership in the group on one interface, and how it heals.
//!
//! The system returns each heartbeat that we send to the group, as long as it counts us among the members. A switch may
//! forget us all the same. Then the other nodes fall silent, while our own heartbeats still return.

use std::{net::IpAddr, time::Duration};

use crate::{
    InterfaceAddress, JoinError, Network, NodeName, Time,
    alerts::Alerts,
    backoff::Backoff,
    event::{Component, Event, Fault},
    status::MembershipStatus,
};

/// Heartbeats in a row that don't return from a membership that is lost.
pub(super) const MISSING_ECHOES: u32 = 3;

/// Pauses between attempts to heal a membership, until something is heard again.
const REJOIN: Backoff = Backoff::new(Duration::from_secs(10), Duration::from_secs(120));

/// Peers that are remembered for each interface: they hardly ever leave together.
const WITNESSES: usize = 3;

pub(super) struct Membership {
    pub(super) interface: InterfaceAddress,
    joined_at: Option<Time>,
    /// Our heartbeats since the last one that returned.
    pub(super) missing_echoes: u32,
    /// Whether our heartbeats return, as far as the log knows.
    has_echo: bool,
    echoed_at: Option<Time>,
    /// When a node of another host was heard.
    heard_at: Option<Time>,
    /// Some of the peers that were heard here, preferably connected ones. While one is connected, some node should be
    /// heard.
    witnesses: Vec<NodeName>,
    rejoin: Backoff,
}

impl Membership {
    pub(super) fn new(interface: InterfaceAddress) -> Self {
        Self {
            interface,
            joined_at: None,
            missing_echoes: 0,
            has_echo: false,
            echoed_at: None,
            heard_at: None,
            witnesses: Vec::with_capacity(WITNESSES),
            rejoin: REJOIN,
        }
    }

    pub(super) fn is_joined(&self) -> bool {
        self.joined_at.is_some()
    }

    pub(super) fn join(
        &mut self,
        now: Time,
        network: &mut impl Network,
        alerts: &mut Alerts,
        group: IpAddr,
    ) -> Result<(), JoinError> {
        network.join(group, &self.interface)?;
        self.joined_at = Some(now);
        self.log(now, alerts, group, Event::GroupJoined);
        Ok(())
    }

    pub(super) fn leave(
        &mut self,
        now: Time,
        network: &mut impl Network,
        alerts: &mut Alerts,
        group: IpAddr,
    ) {
        if self.joined_at.take().is_some() {
            network.leave(group, &self.interface);
            self.log(now, alerts, group, Event::GroupLeft);
        }
    }

    fn log(
        &self,
        now: Time,
        alerts: &mut Alerts,
        group: IpAddr,
        event: fn(IpAddr, InterfaceAddress) -> Event,
    ) {
        let component = Component::Membership(self.interface.name.clone());
        alerts.set(now, component, event(group, self.interface.clone()));
    }

    /// Our own heartbeat returned.
    pub(super) fn echoed(&mut self, now: Time, alerts: &mut Alerts) {
        (self.missing_echoes, self.echoed_at) = (0, Some(now));
        if !std::mem::replace(&mut self.has_echo, true) {
            self.rejoin = REJOIN;
            alerts.clear(now, &Component::Echo(self.interface.name.clone()));
        }
    }

    /// A node of another host was heard.
    pub(super) fn heard(
        &mut self,
        now: Time,
        node: &NodeName,
        is_connected: impl Fn(&NodeName) -> bool,
    ) {
        (self.heard_at, self.rejoin) = (Some(now), REJOIN);
        if self.witnesses.contains(node) {
            return;
        }
        if self.witnesses.len() < WITNESSES {
            return self.witnesses.push(node.clone());
        }
        // One that isn't connected makes room. To look at one each time is cheap.
        self.witnesses.rotate_left(1);
        if let Some(last) = self.witnesses.last_mut().filter(|witness| !is_connected(witness)) {
            *last = node.clone();
        }
    }

    /// Joins again if our own heartbeats don't return, or if connected peers have been silent since `silent_since`, which
    /// is `None` if packets were dropped unread.
    /// Returns whether a burst should soon show if that helped.
    pub(super) fn heal(
        &mut self,
        now: Time,
        network: &mut impl Network,
        alerts: &mut Alerts,
        group: IpAddr,
        silent_since: Option<Time>,
        is_connected: impl Fn(&NodeName) -> bool,
    ) -> bool {
        // The last heartbeat may still be on its way.
        let has_no_echo = self.missing_echoes > MISSING_ECHOES;
        let is_silent = self.heard_at.is_some()
            && self.heard_at.max(self.joined_at) <= silent_since
            && self.witnesses.iter().any(is_connected);
        if !(has_no_echo || is_silent) || !self.rejoin.take(now) {
            return false;
        }
        let interface = self.interface.clone();
        if has_no_echo {
            self.has_echo = false;
            alerts.raise(now, Fault::NoEcho { group, interface });
        } else {
            alerts.peers_silent(now, group, interface);
        }
        self.missing_echoes = 0;
        network.leave(group, &self.interface);
        self.joined_at = network.join(group, &self.interface).is_ok().then_some(now);
        if !self.is_joined() {
            self.log(now, alerts, group, Event::GroupLeft);
        }
        has_no_echo
    }

    pub(super) fn status(&self, now: Time, alerts: &Alerts) -> MembershipStatus {
        let InterfaceAddress { name, index, address } = &self.interface;
        let fault = |component| alerts.fault(&component).map(|(fault, _)| fault.clone());
        let of_it = [Component::Join, Component::Echo, Component::SendBy];
        let mut faults: Vec<_> =
            of_it.into_iter().filter_map(|of| fault(of(name.clone()))).collect();
        if !self.is_joined() && faults.is_empty() {
            faults.extend(fault(Component::JoinLimit));
        }
        MembershipStatus {
            name: Some(name.clone()),
            index: Some(*index),
            address: Some(*address),
            is_joined: self.is_joined(),
            echoed_ago: self.echoed_at.map(|at| now - at),
            heard_ago: self.heard_at.map(|at| now - at),
            faults,
        }
    }
}
