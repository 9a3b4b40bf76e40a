//! Which addresses of this host were *replaced*: they are gone, and the host has another one instead.
//!
//! The connections of a replaced address are dead. An address that is merely gone may come back, and its connections with
//! it.

use std::{net::IpAddr, time::Duration};

use crate::{
    model::{InterfaceAddress, ScannedAddress},
    util::Time,
};

/// A DHCP client that restarts has its address back within this time.
const SHORT_LOSS: Duration = Duration::from_secs(10);

/// After this time, a lost address has no connections left. If it comes back, it is a new one.
const FORGOTTEN: Duration = Duration::from_secs(600);

struct Known {
    interface: InterfaceAddress,
    since: Time,
    lost_at: Option<Time>,
}

/// The addresses that the host has, and those that it has lost lately.
#[derive(Default)]
pub(super) struct Moves(Vec<Known>);

impl Moves {
    /// Returns the addresses that this scan shows to be replaced.
    pub(super) fn scanned(&mut self, now: Time, found: &[ScannedAddress]) -> Vec<IpAddr> {
        // IPv6 link-local addresses are ignored: every interface has one, so they come and go with each container.
        let present: Vec<&InterfaceAddress> = found
            .iter()
            .map(|found| &found.interface)
            .filter(|interface| interface.address.is_ipv4() || is_assigned(interface.address))
            .collect();

        self.0.retain(|known| known.lost_at.is_none_or(|at| now - at < FORGOTTEN));
        self.note_losses(now, &present);
        self.add_new(now, &present);
        self.take_replaced(now)
    }

    fn note_losses(&mut self, now: Time, present: &[&InterfaceAddress]) {
        for known in &mut self.0 {
            if present.iter().any(|interface| interface.address == known.interface.address) {
                known.lost_at = None;
            } else if known.lost_at.is_none() {
                known.lost_at = Some(now);
            }
        }
    }

    fn add_new(&mut self, now: Time, present: &[&InterfaceAddress]) {
        for &interface in present {
            if self.0.iter().all(|known| known.interface.address != interface.address) {
                self.0.push(Known { interface: interface.clone(), since: now, lost_at: None });
            }
        }
    }

    fn take_replaced(&mut self, now: Time) -> Vec<IpAddr> {
        let replaced: Vec<IpAddr> = self
            .0
            .iter()
            .filter(|old| self.0.iter().any(|new| new.replaces(now, old)))
            .map(|old| old.interface.address)
            .collect();
        self.0.retain(|known| !replaced.contains(&known.interface.address));
        replaced
    }

    /// Whether a loss may still turn out to be short.
    pub(super) fn is_undecided(&self, now: Time) -> bool {
        self.0.iter().any(|known| known.lost_at.is_some_and(|at| now - at < SHORT_LOSS))
    }
}

impl Known {
    /// Whether `old` is lost, and this address has taken over from it.
    fn replaces(&self, now: Time, old: &Self) -> bool {
        let Some(lost_at) = old.lost_at else { return false };
        let is_same_family = self.interface.address.is_ipv4() == old.interface.address.is_ipv4();
        if self.lost_at.is_some() || !is_same_family || !is_assigned(self.interface.address) {
            return false;
        }
        if self.since >= lost_at {
            return true;
        }
        // This address was there before the loss, so it may be a floating address rather than a successor. It only counts
        // if it was added to the same interface after the old one, and once the loss has lasted.
        self.interface.index == old.interface.index
            && self.since > old.since
            && now - lost_at >= SHORT_LOSS
    }
}

/// False for a link-local address. A host makes those up by itself, for example while it waits for its DHCP lease.
fn is_assigned(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => !address.is_link_local(),
        IpAddr::V6(address) => !address.is_unicast_link_local(),
    }
}
