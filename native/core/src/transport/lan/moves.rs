//! Which addresses of this host were replaced. One that is merely gone may come back, and its connections with it.

use std::net::IpAddr;

use crate::{
    model::{InterfaceAddress, ScannedAddress},
    util::Time,
};

struct Known {
    interface: InterfaceAddress,
    since: Time,
    lost_at: Option<Time>,
}

/// The addresses that the host has, and those that it has lost since it last gained one.
#[derive(Default)]
pub(super) struct Moves(Vec<Known>);

impl Moves {
    /// Returns the addresses that this scan shows to be replaced.
    pub(super) fn scanned(&mut self, now: Time, found: &[ScannedAddress]) -> Vec<IpAddr> {
        let present =
            || found.iter().map(|found| &found.interface).filter(|i| is_assigned(i.address));
        for known in &mut self.0 {
            let is_present = present().any(|found| found.address == known.interface.address);
            known.lost_at = if is_present { None } else { known.lost_at.or(Some(now)) };
        }
        for interface in present() {
            if self.0.iter().all(|known| known.interface.address != interface.address) {
                self.0.push(Known { interface: interface.clone(), since: now, lost_at: None });
            }
        }
        let replaced = self.0.iter().filter(|old| self.0.iter().any(|new| new.replaces(old)));
        let replaced: Vec<_> = replaced.map(|old| old.interface.address).collect();
        self.0.retain(|known| !replaced.contains(&known.interface.address));
        replaced
    }
}

impl Known {
    /// An address that was there before the loss only counts on the same interface.
    fn replaces(&self, old: &Self) -> bool {
        let (ours, its) = (&self.interface, &old.interface);
        let is_successor =
            |lost_at| self.since >= lost_at || ours.index == its.index && self.since > old.since;
        old.lost_at.is_some_and(is_successor)
            && self.lost_at.is_none()
            && ours.address.is_ipv4() == its.address.is_ipv4()
    }
}

/// A host makes up link-local addresses by itself, also while it waits for its lease.
fn is_assigned(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => !address.is_link_local(),
        IpAddr::V6(address) => !address.is_unicast_link_local(),
    }
}
