//! Which addresses of this host were *replaced*: they are gone, and the host has another one
//! instead.
//!
//! The connections of a replaced address are dead. An address that is merely gone may come back,
//! and its connections with it.

use std::{net::IpAddr, time::Duration};

use crate::{
    model::{InterfaceAddress, ScannedAddress},
    util::Time,
};

/// A DHCP client that restarts has its address back within this time.
const SHORT_LOSS: Duration = Duration::from_secs(10);

/// After this time, the connections of a lost address have all ended, so the address is forgotten.
/// If it comes back later, it counts as a new one.
const FORGOTTEN: Duration = Duration::from_secs(600);

struct Known {
    interface: InterfaceAddress,
    prefix_len: u8,
    since: Time,
    lost_at: Option<Time>,
}

/// The addresses that the host has, and those that it has lost lately.
#[derive(Default)]
pub(super) struct Moves(Vec<Known>);

impl Moves {
    /// Returns the addresses that this scan shows to be replaced.
    pub(super) fn scanned(&mut self, now: Time, found: &[ScannedAddress]) -> Vec<IpAddr> {
        // IPv6 link-local addresses are ignored: every interface has one, so they come and go with
        // each container.
        let present: Vec<&ScannedAddress> = found
            .iter()
            .filter(|found| {
                found.interface.address.is_ipv4() || is_assigned(found.interface.address)
            })
            .collect();

        self.0.retain(|known| known.lost_at.is_none_or(|at| now - at < FORGOTTEN));
        self.note_losses(now, &present);
        self.add_new(now, &present);
        self.take_replaced(now)
    }

    fn note_losses(&mut self, now: Time, present: &[&ScannedAddress]) {
        for known in &mut self.0 {
            match present.iter().find(|found| found.interface.address == known.interface.address) {
                // A recreated interface has the same address, but another index.
                Some(found) => *known = Known::new(found, known.since),
                None => known.lost_at = known.lost_at.or(Some(now)),
            }
        }
    }

    fn add_new(&mut self, now: Time, present: &[&ScannedAddress]) {
        for found in present {
            if self.0.iter().all(|known| known.interface.address != found.interface.address) {
                self.0.push(Known::new(found, now));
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

    /// Whether an address was lost so recently that it may still come back within [`SHORT_LOSS`].
    pub(super) fn is_undecided(&self, now: Time) -> bool {
        self.0.iter().any(|known| known.lost_at.is_some_and(|at| now - at < SHORT_LOSS))
    }
}

impl Known {
    fn new(found: &ScannedAddress, since: Time) -> Self {
        Self {
            interface: found.interface.clone(),
            prefix_len: found.prefix_len,
            since,
            lost_at: None,
        }
    }

    /// Whether `old` is lost, and this address has taken over from it.
    fn replaces(&self, now: Time, old: &Self) -> bool {
        let Some(lost_at) = old.lost_at else { return false };
        let is_same_family = self.interface.address.is_ipv4() == old.interface.address.is_ipv4();
        if self.lost_at.is_some() || !is_same_family || !is_assigned(self.interface.address) {
            return false;
        }
        let is_same_interface = self.interface.name == old.interface.name;
        if self.since >= lost_at {
            // This address appeared after the loss. On another interface and in another subnet, it
            // may belong to an unrelated bridge or VPN.
            return is_same_interface || self.is_in_subnet_of(old);
        }
        // This address was there before the loss, so it may be a floating address rather than a
        // successor. A successor is added just before the old address goes, unless the host had
        // only made that one up.
        let is_successor = self.since > old.since
            && (lost_at - self.since <= SHORT_LOSS || !is_assigned(old.interface.address));
        is_same_interface && is_successor && now - lost_at >= SHORT_LOSS
    }

    fn is_in_subnet_of(&self, other: &Self) -> bool {
        let common_bits = match (self.interface.address, other.interface.address) {
            (IpAddr::V4(one), IpAddr::V4(two)) => (one.to_bits() ^ two.to_bits()).leading_zeros(),
            (IpAddr::V6(one), IpAddr::V6(two)) => (one.to_bits() ^ two.to_bits()).leading_zeros(),
            _ => return false,
        };
        // A bridge's smaller subnet may lie inside a wide one, such as 10.0.0.0/8.
        self.prefix_len == other.prefix_len && common_bits >= other.prefix_len.into()
    }
}

/// False for a link-local address. A host makes those up by itself, for example while it waits for
/// its DHCP lease.
pub(super) fn is_assigned(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => !address.is_link_local(),
        IpAddr::V6(address) => !address.is_unicast_link_local(),
    }
}
