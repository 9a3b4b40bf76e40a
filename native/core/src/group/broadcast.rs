//! Heartbeats to a broadcast address, which needs no membership.

use std::{net::SocketAddr, time::Duration};

use super::membership::MISSING_ECHOES;
use crate::{
    InterfaceAddress, Network, Time,
    alerts::Alerts,
    event::{Component, Fault},
};

#[derive(Default)]
pub(super) struct Broadcast {
    /// Our heartbeats since the last one that returned.
    pub(super) missing_echoes: u32,
    /// When another node was heard.
    pub(super) heard_at: Option<Time>,
    /// The fault that was raised for missing echoes.
    deaf: Option<Component>,
}

impl Broadcast {
    /// Returns how often the system refused.
    pub(super) fn send(
        &mut self,
        now: Time,
        network: &mut impl Network,
        alerts: &mut Alerts,
        packet: &[u8],
        target: SocketAddr,
    ) -> u64 {
        if let Err(error) = network.send_to(packet, target) {
            alerts.raise(now, Fault::SendTo { target, error });
            return 1;
        }
        alerts.clear(now, &Component::SendTo(target));
        self.missing_echoes = self.missing_echoes.saturating_add(1);
        0
    }

    /// Raises a fault while nothing arrives. If others are heard, the target may be another host or network on purpose.
    pub(super) fn check(
        &mut self,
        now: Time,
        alerts: &mut Alerts,
        silence: Duration,
        target: SocketAddr,
        interface: impl FnOnce() -> InterfaceAddress,
    ) {
        let is_deaf = self.missing_echoes > MISSING_ECHOES
            && self.heard_at.is_none_or(|at| now - at > silence);
        if is_deaf && self.deaf.is_none() {
            let fault = Fault::NoEcho { group: target.ip(), interface: interface() };
            self.deaf = Some(fault.component());
            alerts.raise(now, fault);
        } else if let Some(component) = self.deaf.take_if(|_| !is_deaf) {
            alerts.clear(now, &component);
        }
    }
}
