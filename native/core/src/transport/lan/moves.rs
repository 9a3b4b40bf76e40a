//! Which addresses of this host were replaced. One that is merely gone may come back, and its connections with it.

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
        // Every interface has an IPv6 link-local address, and containers come and go with theirs.
        let counts = |address: IpAddr| address.is_ipv4() || is_assigned(address);
        let present = || found.iter().map(|found| &found.interface).filter(|i| counts(i.address));
        self.0.retain(|known| known.lost_at.is_none_or(|at| now - at < FORGOTTEN));
        for known in &mut self.0 {
            let is_present = present().any(|found| found.address == known.interface.address);
            known.lost_at = if is_present { None } else { known.lost_at.or(Some(now)) };
        }
        for interface in present() {
            if self.0.iter().all(|known| known.interface.address != interface.address) {
                self.0.push(Known { interface: interface.clone(), since: now, lost_at: None });
            }
        }
        let replaced = self.0.iter().filter(|old| self.0.iter().any(|new| new.replaces(now, old)));
        let replaced: Vec<_> = replaced.map(|old| old.interface.address).collect();
        self.0.retain(|known| !replaced.contains(&known.interface.address));
        replaced
    }

    /// Whether a loss may still turn out to be short.
    pub(super) fn is_undecided(&self, now: Time) -> bool {
        self.0.iter().any(|known| known.lost_at.is_some_and(|at| now - at < SHORT_LOSS))
    }
}

impl Known {
    /// An address that was there before the loss may be a floating one. It only counts on the same interface, and once
    /// the loss has lasted.
    fn replaces(&self, now: Time, old: &Self) -> bool {
        let (ours, its) = (&self.interface, &old.interface);
        let is_newer = ours.index == its.index && self.since > old.since;
        let is_successor =
            |lost_at| self.since >= lost_at || is_newer && now - lost_at >= SHORT_LOSS;
        old.lost_at.is_some_and(is_successor)
            && self.lost_at.is_none()
            && is_assigned(ours.address)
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
